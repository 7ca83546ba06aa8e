package sidecar

import (
	"context"
	"io/fs"
	"net"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/drain"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// TestASidecarServesWhileTheDiskIsFull, and writes ready.json when there is space.
func TestASidecarServesWhileTheDiskIsFull(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	hands := clocktest.New(clock.System().Now())
	s := &Sidecar{cfg: Config{Node: "n1", DataDir: t.TempDir()}, log: zap.NewNop(), clock: hands, serving: make(chan Ready, 1)}
	var full atomic.Bool
	full.Store(true)
	tried := make(chan struct{}, 1)
	later, err := s.writeReadyFile(listeners{proxy: l}, func(path string, text []byte, mode fs.FileMode) error {
		defer func() { tried <- struct{}{} }()
		if full.Load() {
			return &fs.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
		}
		return atomicfile.WriteUnsynced(path, text, mode)
	})
	require.NoError(t, err)
	require.Equal(t, l.Addr().String(), (<-s.Serving()).Proxy)
	<-tried
	done := make(chan struct{})
	go func() { later(context.Background()); close(done) }()
	hands.WaitForTimers(1)
	hands.Advance(retryPause)
	<-tried
	hands.WaitForTimers(1)
	full.Store(false)
	hands.Advance(retryPause)
	<-done
	require.FileExists(t, filepath.Join(s.cfg.DataDir, readyFile))

	_, err = s.writeReadyFile(listeners{proxy: l}, func(string, []byte, fs.FileMode) error { return fs.ErrPermission })
	require.ErrorIs(t, err, fs.ErrPermission)
}

func TestAFullDiskIsReportedBeforeAWriteFails(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{Path: filepath.Join(dir, "journal.db"), Clock: clock.System(), Log: zap.NewNop()})
	require.NoError(t, err)
	defer j.Close()
	s := &Sidecar{cfg: Config{DataDir: dir}, journal: j, entrance: drain.NewEntrance(clock.System()), space: func(string) bool { return false }}
	const want = " is full: changes can be refused until there is space"
	require.Equal(t, "the disk of "+dir+want, s.formatWarnings())
	require.EqualError(t, s.checkReady(), "the disk of "+dir+want)
	s.space = hasDiskSpace
	require.Empty(t, s.formatWarnings())
}
