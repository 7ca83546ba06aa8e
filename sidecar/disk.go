package sidecar

import (
	"context"
	"fmt"
	"os"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/atomicfile"
)

// retryPause is the time between two attempts to write a file to a full disk.
const retryPause = 5 * time.Second

// retryWhileDiskFull writes a file until there is space for it, or ctx ends.
func (s *Sidecar) retryWhileDiskFull(ctx context.Context, write func() error) {
	pause := s.clock.NewTimer(retryPause)
	defer pause.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-pause.C():
		}
		switch err := write(); {
		case atomicfile.NoSpace(err):
			pause.Reset(retryPause)
			continue
		case err != nil:
			s.log.Error("write to the disk that was full", zap.Error(err))
		default:
			s.log.Info("the disk has space again", zap.String("dir", s.cfg.DataDir))
		}
		return
	}
}

// checkDiskSpace returns an error if the disk of data_dir has no space left. The files there can have some
// inside, so that leases and changes may still work.
func (s *Sidecar) checkDiskSpace() error {
	if s.space == nil || s.space(s.cfg.DataDir) {
		return nil
	}
	return fmt.Errorf("the disk of %s is full: changes can be refused until there is space", s.cfg.DataDir)
}

// hasDiskSpace reports whether this user can write more to the file system of dir.
func hasDiskSpace(dir string) bool {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil || s.Blocks == 0 { // some file systems do not count
		return true
	}
	if os.Geteuid() == 0 {
		return s.Bfree > 0
	}
	return s.Bavail > 0
}
