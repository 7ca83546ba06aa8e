package postgres

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/enlist"
	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/filelock"
)

// replicaState is what this process knows of its row in the database.
type replicaState struct {
	path string // of the restore marker; empty: there is none

	mu      sync.Mutex
	record  enlist.Record // Replica is empty before Enlist
	foreign error         // the file is not a restore marker, so it must not be replaced
	writing sync.Mutex

	lock     *filelock.Lock // nil: not held
	lockName string
}

// loadLastMarker returns the last known state of the database: from this process or, before its
// first registration, from the restore marker.
func (o *replicaState) loadLastMarker() (r restoreMarker, first bool, problem error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.record.Replica != "" || o.path == "" {
		return restoreMarker{Record: o.record}, o.record.Replica == "", nil
	}
	text, err := os.ReadFile(o.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, true, nil
	}
	if err == nil {
		if foreign := store.CheckMemory(o.path, text); foreign != nil {
			o.foreign = foreign
			return r, true, nil // saveMarker reports it
		}
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return restoreMarker{}, true, fmt.Errorf("read restore marker file %s: %w", o.path, err)
	}
	return r, true, nil
}

// replicaRow is the row of a replica in the table incarnation.
type replicaRow struct {
	replica string
	commits int64
}

// currentRow returns the row of this process with its acknowledged commits, or the zero value
// before Enlist.
func (o *replicaState) currentRow() replicaRow {
	o.mu.Lock()
	defer o.mu.Unlock()
	return replicaRow{o.record.Replica, o.record.Commits}
}

// ackedCommits is how many commits of a replica were acknowledged to this process.
func (o *replicaState) ackedCommits(replica string) int64 {
	if mine := o.currentRow(); mine.replica == replica {
		return mine.commits
	}
	return 0
}

func (o *replicaState) recordCommit(mine replicaRow) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.record.Replica == mine.replica {
		o.record.Commits = max(o.record.Commits, mine.commits)
	}
}

// recordRegistration starts a new record, and writes it to the restore marker.
func (o *replicaState) recordRegistration(r enlist.Record) error {
	o.mu.Lock()
	o.record = r
	o.mu.Unlock()
	return o.saveMarker()
}

// recordRenewal writes the progress of the database to the restore marker.
func (o *replicaState) recordRenewal(st store.Standing) error {
	o.mu.Lock()
	o.record.Generation, o.record.At, o.record.Longest = st.Generation, st.Now, st.Longest
	o.mu.Unlock()
	return o.saveMarker()
}

// saveMarker writes the restore marker. The marker is never ahead of the database.
func (o *replicaState) saveMarker() error {
	o.writing.Lock()
	defer o.writing.Unlock()
	o.mu.Lock()
	r, foreign := restoreMarker{o.record, o.lockName}, o.foreign
	o.mu.Unlock()
	if o.path == "" || r.Replica == "" || foreign != nil {
		return foreign
	}
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("write restore marker file: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(o.path), 0o700); err != nil {
		return fmt.Errorf("write restore marker file: %w", err)
	}
	// Everybody may read it, so that the service can replace a file of `recover` by root.
	if err := atomicfile.Write(o.path, text, 0o644); err != nil {
		return fmt.Errorf("write restore marker file: %w", err)
	}
	return nil
}
