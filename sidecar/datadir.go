package sidecar

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/process/lastrun"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

func (s *Sidecar) openCacheAndJournal() error {
	var damage cache.Damage
	var err error
	if s.cache, damage, err = cache.Open(cache.Config{Dir: s.cfg.DataDir, Now: s.clock.Now(), OnLog: s.newCacheLogReporter()}); err != nil {
		return err
	}
	if damage.SetAside != "" {
		s.log.Error("cache was damaged: set aside, starting with nothing", zap.String("file", damage.SetAside), zap.Error(damage.Cause))
	}
	s.journal, err = journal.Open(journal.Config{
		Path:      filepath.Join(s.cfg.DataDir, "journal.db"),
		MemoryDir: s.findMemoryDir(),
		Clock:     s.env.EffectClock,
		Log:       s.log,
	})
	if err != nil {
		return err
	}
	if d := s.journal.Damage(); d.Cause != nil {
		s.log.Error("journal was damaged: set aside; what it knew of open effects is lost", zap.String("file", d.SetAside), zap.Error(d.Cause))
	}
	last, err := s.readLastRun()
	if err != nil {
		return err
	}
	s.restartCause = last.FindCause(len(s.journal.ListInterrupted()) > 0)
	if s.restartCause != "" {
		s.log.Warn("the previous process has not stopped cleanly", zap.String("cause", string(s.restartCause)))
	}
	return nil
}

// findMemoryDir returns a folder that no fault of a disk can reach, or "".
func (s *Sidecar) findMemoryDir() string {
	const (
		dir   = "/dev/shm"
		tmpfs = 0x01021994 // statfs(2)
	)
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || fs.Type != tmpfs || unix.Access(dir, unix.W_OK) != nil {
		s.log.Info("each connection of a job waits for a sync of the disk, because " + dir + " is no writable tmpfs")
		return ""
	}
	return dir
}

func (s *Sidecar) readLastRun() (lastrun.Facts, error) {
	boot, err := clock.BootID()
	if err != nil {
		return lastrun.Facts{}, err
	}
	session, err := s.cache.LoadSession()
	return lastrun.Facts{
		WasRunning: lastrun.IsMarkedRunning(s.cfg.DataDir),
		Session:    session,
		BootID:     boot,
		Now:        s.clock.Boot(),
		Interval:   s.cfg.Session.Interval,
		KillGrace:  s.env.WatchdogGrace,
	}, err
}

// markRunning lets the next process notice an unclean end. A start that fails earlier leaves the mark as it was.
func (s *Sidecar) markRunning() {
	if err := lastrun.MarkRunning(s.cfg.DataDir); err != nil {
		s.log.Warn("a crash of this process will not be reported", zap.Error(err))
	}
}

// markStoppedIfAsked records a clean stop. If ctx has not ended, a server has failed, and that counts as a crash.
func (s *Sidecar) markStoppedIfAsked(ctx context.Context) {
	if ctx.Err() == nil {
		return
	}
	if err := lastrun.MarkStopped(s.cfg.DataDir); err != nil {
		s.log.Warn("this stop will be reported as a crash", zap.Error(err))
	}
}

// newCacheLogReporter returns the function that reports when the cache loses its log, and has one again.
func (s *Sidecar) newCacheLogReporter() func(error) {
	works := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "forgeyard_sidecar_cache_log_works",
		Help: "0 while the cache cannot write its log, which makes acquires and releases slower.",
	})
	s.reg.MustRegister(works)
	failed := false
	return func(problem error) {
		switch {
		case problem != nil && !failed:
			s.log.Warn("the cache cannot write its log, so acquires and releases are slower; it tries again with each heartbeat", zap.Error(problem))
		case problem == nil && failed:
			s.log.Info("the cache writes its log again")
		}
		failed = problem != nil
		if failed {
			works.Set(0)
		} else {
			works.Set(1)
		}
	}
}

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

// isKeptOnFullDisk reports whether a write has failed for lack of space, and the file has that content already.
func isKeptOnFullDisk(writeErr error, path string, content []byte) bool {
	kept, err := os.ReadFile(path)
	return atomicfile.NoSpace(writeErr) && err == nil && bytes.Equal(kept, content)
}

// checkDiskSpace returns an error if the disk of data_dir has no space left. The files there can have some
// inside, so that leases and changes may still work.
func (s *Sidecar) checkDiskSpace() error {
	if s.space == nil || s.space(s.cfg.DataDir) {
		return nil
	}
	return fmt.Errorf("the disk of %s is full: changes can be refused until there is space", s.cfg.DataDir)
}

// watchDiskSpace lets the heartbeats report a full disk and a failed journal. They do not check that themselves,
// because the disk may hang.
func (s *Sidecar) watchDiskSpace(ctx context.Context) {
	for {
		err := s.journal.Err()
		isJournalFull := errors.Is(err, journal.ErrFull)
		s.health.SetJournalFailed(err != nil && !isJournalFull)
		s.health.SetDiskFull(isJournalFull || s.checkDiskSpace() != nil)
		if clock.Wait(ctx, s.clock, s.cfg.Session.Interval) != nil {
			return
		}
	}
}

// hasDiskSpace reports whether this user can write more to the file system of dir.
func hasDiskSpace(dir string) bool {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil || s.Blocks == 0 { // some file systems do not count
		return true
	}
	if s.Files > 0 && s.Ffree == 0 { // without an inode, a hold gets no socket
		return false
	}
	if os.Geteuid() == 0 {
		return s.Bfree > 0
	}
	return s.Bavail > 0
}
