package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/overwrite"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/host/filelock"
)

// replicaState is what this process knows of its row in the database.
type replicaState struct {
	path string // of the restore marker; empty: there is none

	mu      sync.Mutex
	record  restorecheck.Record // Replica is empty before RegisterReplica
	foreign error               // the file is not a restore marker, so it must not be replaced
	writing sync.Mutex
	inPlace overwrite.Writer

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
		if foreign := store.CheckMarker(o.path, text); foreign != nil {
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
// before RegisterReplica.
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
func (o *replicaState) recordRegistration(r restorecheck.Record) error {
	o.mu.Lock()
	o.record = r
	o.mu.Unlock()
	return o.saveMarker()
}

// recordRenewal writes the progress of the database to the restore marker.
func (o *replicaState) recordRenewal(st store.ReplicaStatus) error {
	o.mu.Lock()
	o.record.Generation = st.Generation
	o.record.At = st.Now
	o.record.Longest = st.Longest
	o.mu.Unlock()
	return o.writeMarker(true)
}

// saveMarker writes the restore marker as a new file.
func (o *replicaState) saveMarker() error { return o.writeMarker(false) }

// writeMarker writes the restore marker. The marker is never ahead of the database.
func (o *replicaState) writeMarker(mayOverwrite bool) error {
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
	if mayOverwrite && o.inPlace.Try(o.path, text) {
		return nil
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

// maxGenerationLead is how far quick restarts may put the generation ahead of the clock. A replica that
// crashes every second must not use the generations up.
const maxGenerationLead = 4 * time.Hour

// restoreMarker is the content of the restore marker file.
type restoreMarker struct {
	restorecheck.Record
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
	o.lock = nil
	o.lockName = ""
	if lock == nil {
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
	last, _, _ := o.loadLastMarker() // RegisterReplica reports a problem
	if !o.isSuccessorOf(last) {
		return ""
	}
	return last.Replica
}

// canRaiseOnRestart reports whether a quick restart may raise the generation.
func canRaiseOnRestart(f restorecheck.Found) bool {
	limit, err := epoch.Raise(0, 0, f.Now.Add(maxGenerationLead))
	return err == nil && f.Generation < limit
}

const authorityQuery = `SELECT id, generation FROM authority`

// CheckAuthority fails with *restorecheck.ForeignStoreError if the restore marker is of another authority.
func (s *Store) CheckAuthority(ctx context.Context) error {
	last, _, _ := s.self.loadLastMarker() // RegisterReplica reports a problem
	return s.compareAuthority(last.Authority, s.pool.QueryRow(ctx, authorityQuery))
}

// compareAuthority checks the result of authorityQuery.
func (s *Store) compareAuthority(expected string, row pgx.Row) error {
	var found string
	var generation epoch.Generation
	if err := row.Scan(&found, &generation); err != nil {
		return translateError(err)
	}
	return s.nameMarker(restorecheck.CheckAuthority(expected, found, generation))
}

// nameMarker adds the path of the restore marker to a refusal of the store.
func (s *Store) nameMarker(err error) error {
	if err == nil || s.cfg.MarkerPath == "" {
		return err
	}
	return fmt.Errorf("restore marker file %s: %w", s.cfg.MarkerPath, err)
}

// prepareConnection rejects a connection of a registered replica to another authority's database. Most
// statements do not check whose database it is. So a replica treats a swapped database as an outage: it
// neither reads nor writes there, and goes on when its own is back.
func (s *Store) prepareConnection(ctx context.Context, conn *pgx.Conn) error {
	if err := detectPooler(ctx, conn); err != nil {
		return err
	}
	if !isDirect(conn) {
		s.pool.hasPooler.Store(true)
	}
	expected := s.self.registeredAuthority()
	if expected == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.compareAuthority(expected, queryRowReadCommitted(ctx, conn, authorityQuery))
}

// disconnectIfForeign closes all connections if err is a refusal of the store, and returns err. Behind a
// pooler, or when the schema is replaced, connections outlive their database.
func (s *Store) disconnectIfForeign(err error) error {
	if _, isForeign := errors.AsType[*restorecheck.ForeignStoreError](err); !isForeign {
		return err
	}
	s.resetPools()
	return s.nameMarker(err)
}

// registeredAuthority returns "" before RegisterReplica.
func (o *replicaState) registeredAuthority() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.record.Authority
}

// IsUnused reports whether no replica has ever registered with the store.
func (s *Store) IsUnused(ctx context.Context) (unused bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT generation = 0 FROM authority`).Scan(&unused)
	return unused, translateError(err)
}
