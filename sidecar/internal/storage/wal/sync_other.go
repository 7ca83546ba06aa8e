//go:build !linux

package wal

func (f osFile) datasync() error { return f.Sync() }
