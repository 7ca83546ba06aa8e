//go:build !linux

package via

import "time"

// Only Linux shows the sockets of other processes in /proc.

func (g *group) isStarting(time.Duration) bool { return false }

func (g *group) findUnfinishedWork([]string) string { return "" }
