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

// own is what this process knows of its row in the database.
type own struct {
	path string // of the outside memory; empty: there is none

	mu      sync.Mutex
	record  enlist.Record // Replica is empty before Enlist
	foreign error         // the file is of somebody else, and is not replaced
	writing sync.Mutex

	lock     *filelock.Lock // nil: not held
	lockName string
}

// last returns what is known of the last time: by this process or, before its first enlistment,
// by the one before it.
func (o *own) last() (r kept, first bool, problem error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.record.Replica != "" || o.path == "" {
		return kept{Record: o.record}, o.record.Replica == "", nil
	}
	text, err := os.ReadFile(o.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, true, nil
	}
	if err == nil {
		if foreign := store.CheckMemory(o.path, text); foreign != nil {
			o.foreign = foreign
			return r, true, nil // save says so
		}
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return kept{}, true, fmt.Errorf("read outside memory %s: %w", o.path, err)
	}
	return r, true, nil
}

// row is that of a replica in the table incarnation.
type row struct {
	replica string
	commits int64
}

// row returns that of this process with its acknowledged commits, or nothing before Enlist.
func (o *own) row() row {
	o.mu.Lock()
	defer o.mu.Unlock()
	return row{o.record.Replica, o.record.Commits}
}

// commits is how many commits of a replica were acknowledged to this process.
func (o *own) commits(replica string) int64 {
	if mine := o.row(); mine.replica == replica {
		return mine.commits
	}
	return 0
}

// committed notes an acknowledged commit.
func (o *own) committed(mine row) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.record.Replica == mine.replica {
		o.record.Commits = max(o.record.Commits, mine.commits)
	}
}

// enlisted begins a record, and keeps it outside the database.
func (o *own) enlisted(r enlist.Record) error {
	o.mu.Lock()
	o.record = r
	o.mu.Unlock()
	return o.save()
}

// renewed notes how far the database has come, also outside of it.
func (o *own) renewed(st store.Standing) error {
	o.mu.Lock()
	o.record.Generation, o.record.At, o.record.Longest = st.Generation, st.Now, st.Longest
	o.mu.Unlock()
	return o.save()
}

// save writes the outside memory. The database is never behind it.
func (o *own) save() error {
	o.writing.Lock()
	defer o.writing.Unlock()
	o.mu.Lock()
	r, foreign := kept{o.record, o.lockName}, o.foreign
	o.mu.Unlock()
	if o.path == "" || r.Replica == "" || foreign != nil {
		return foreign
	}
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("write outside memory: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(o.path), 0o700); err != nil {
		return fmt.Errorf("write outside memory: %w", err)
	}
	// Everybody may read it, so that the service can replace a file of `recover` by root.
	if err := atomicfile.Write(o.path, text, 0o644); err != nil {
		return fmt.Errorf("write outside memory: %w", err)
	}
	return nil
}
