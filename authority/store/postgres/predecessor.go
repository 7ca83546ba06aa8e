package postgres

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/authority/store/enlist"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/filelock"
)

// maxGenerationLead is how far quick restarts may put the generation ahead of the clock. A replica that
// crashes every second must not use the generations up.
const maxGenerationLead = 4 * time.Hour

// restoreMarker is the content of the restore marker file.
type restoreMarker struct {
	enlist.Record
	// Lock names the lock that the replica holds for as long as it lives; empty: it holds none. The name
	// is of one boot and one inode, so a copy of the folder proves nothing.
	Lock string `json:"lock,omitempty"`
}

// tryLockMarker takes the lock beside the restore marker, if it can. Without the lock, a start
// judges its predecessor only by the age of its row. Call it before loadLastMarker, so that the
// predecessor has written its last record.
func (o *replicaState) tryLockMarker() {
	o.mu.Lock()
	defer o.mu.Unlock()
	boot, err := clock.BootID()
	if err != nil || o.path == "" || o.lock != nil || os.MkdirAll(filepath.Dir(o.path), 0o700) != nil {
		return
	}
	if o.lock, err = filelock.Acquire(o.path + ".lock"); err != nil {
		return
	}
	if device, inode, err := o.lock.Identity(); err == nil {
		o.lockName = fmt.Sprintf("%s/%d/%d", boot, device, inode)
	}
}

func (o *replicaState) unlockMarker() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	lock := o.lock
	if o.lock, o.lockName = nil, ""; lock == nil {
		return nil
	}
	return lock.Close()
}

// isSuccessorOf reports whether this process holds the lock that the writer of k held.
func (o *replicaState) isSuccessorOf(k restoreMarker) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return k.Lock != "" && k.Lock == o.lockName
}

// findEndedPredecessor returns the replica that the restore marker names, or "" if that may still run.
func (o *replicaState) findEndedPredecessor() string {
	o.tryLockMarker()
	last, _, _ := o.loadLastMarker() // Enlist reports a problem
	if !o.isSuccessorOf(last) {
		return ""
	}
	return last.Replica
}

// canRaiseOnRestart reports whether a quick restart may raise the generation.
func canRaiseOnRestart(f enlist.Found) bool {
	limit, err := epoch.Raise(0, 0, f.Now.Add(maxGenerationLead))
	return err == nil && f.Generation < limit
}
