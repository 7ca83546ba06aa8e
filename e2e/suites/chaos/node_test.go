package chaos_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// corruptFiles kills the sidecar and writes over a page of its cache or journal, or
// cuts it.
func (n *node) corruptFiles(how int) error {
	err := n.Kill()
	file := filepath.Join(n.back, []string{"cache.db", "journal.db", "journal.db.wal"}[how/2%3])
	info, statErr := os.Stat(file)
	if errors.Is(statErr, os.ErrNotExist) && filepath.Ext(file) == ".wal" { // the first effect makes it
		return err
	}
	if statErr != nil {
		return errors.Join(err, statErr)
	}
	if how%2 == 0 {
		return errors.Join(err, os.Truncate(file, info.Size()/2))
	}
	f, openErr := os.OpenFile(file, os.O_WRONLY, 0)
	if openErr != nil {
		return errors.Join(err, openErr)
	}
	defer f.Close()
	garbage := make([]byte, 4096)
	for i := range garbage {
		garbage[i] = byte(how*31 + i)
	}
	_, writeErr := f.WriteAt(garbage, 4096*int64(how))
	return errors.Join(err, writeErr)
}

// fillDisk leaves no byte on the node's disk.
func (n *node) fillDisk() error {
	f, err := os.Create(filepath.Join(n.back, "filler"))
	if err != nil {
		return err
	}
	defer f.Close()
	block := make([]byte, 64<<10)
	for {
		if _, err := f.Write(block); errors.Is(err, syscall.ENOSPC) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// freeDisk makes room again; a sidecar whose journal failed wants a restart.
func (n *node) freeDisk(ctx context.Context) error {
	return errors.Join(os.Remove(filepath.Join(n.back, "filler")), n.Kill(), retryStart(ctx, n.Restart))
}

// pauseRepeatedly makes the sidecar run in bursts, as a process does that waits for
// its disk again and again.
func (n *node) pauseRepeatedly(d time.Duration) func() error {
	return func() error {
		for end := time.Now().Add(d / 2); time.Now().Before(end); {
			if err := n.Pause(); err != nil {
				return err
			}
			sleep(context.Background(), 120*time.Millisecond)
			if err := n.Resume(); err != nil {
				return err
			}
			sleep(context.Background(), 40*time.Millisecond)
		}
		return nil
	}
}

// delayTraffic holds up every byte between the sidecar and the authorities.
func (n *node) delayTraffic(by time.Duration) {
	for _, p := range n.paths {
		p.Delay(by)
	}
}
