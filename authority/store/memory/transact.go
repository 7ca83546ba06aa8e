package memory

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// commandRow is the stored result of a command.
type commandRow struct {
	store.Stored
	key string
	at  time.Time
}

func commandKey(c store.Command) string { return c.Principal + "\x00" + c.ID }

// Transact implements store.Store.
func (s *Store) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	_, err := s.TransactCounted(ctx, b, decide)
	return err
}

// TransactCounted implements store.Recovery.
func (s *Store) TransactCounted(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) (int64, error) {
	var mine replicaRow
	err := s.runWriteWithRetries(ctx, "Transact", func(c *call) error {
		l := loader{call: c, batch: b, ids: mapSlice(b.Scopes, scope.Scope.ID)}
		if err := l.loadBatch(); err != nil {
			return err
		}
		if err := c.decideAndCommit(b, l.out, decide); err != nil {
			return err
		}
		if mine = l.mine; mine.id != "" {
			c.replicas.put(mine)
		}
		return nil
	})
	if err == nil {
		s.recordAckedCommit(mine)
	}
	return zeroOnError(mine.commits, err)
}

// decideAndCommit runs the rules, and writes all of their changes or none.
func (c *call) decideAndCommit(b store.Batch, l store.Loaded, decide func(store.Loaded) (store.Changes, error)) error {
	err := c.runHook(Point{Step: StepLoaded}, store.ErrUnavailable)
	if err != nil {
		return err
	}
	var changes store.Changes
	if c.runUnlocked(func() { changes, err = decide(l) }); err != nil {
		return err
	}
	if err := c.runHook(Point{Step: StepCommit}, store.ErrOutcomeUnknown); err != nil {
		return err
	}
	if err := c.checkConstraints(l, changes); err != nil {
		return err
	}
	c.notifyCommitted(changes)
	c.saveChanges(changes)
	for i, result := range changes.Results {
		cmd := b.Commands[i]
		c.commands.put(commandRow{Stored: store.Stored{Digest: cmd.Digest, Result: result}, key: commandKey(cmd), at: l.Now})
	}
	return nil
}

// notifyCommitted calls Config.Committed. The records do not have the changes yet.
func (db *Database) notifyCommitted(changes store.Changes) {
	if db.cfg.Committed == nil {
		return
	}
	commit := Commit{Changes: changes}
	for _, l := range changes.Leases {
		before := db.leases.rows[l.ID]
		if before == nil {
			commit.Granted = append(commit.Granted, l)
		}
		if !isHeld(&l) && (before == nil || isHeld(before)) {
			commit.Ended = append(commit.Ended, l)
		}
	}
	db.cfg.Committed(commit)
}

func (db *Database) saveChanges(c store.Changes) {
	forEach(c.Scopes, db.putScope)
	forEach(c.Sessions, db.putSession)
	forEach(c.Leases, db.leases.put)
	forEach(c.Evidence, db.putEvidence)
	forEach(c.Promises, db.putReservation)
	forEach(c.Waiters, db.putWaiter)
	forEach(c.Keys, db.putKey)
	db.audit.add(c.Audit...)
}

// putSession inserts a session, or updates the fields that the SQL stores update.
func (db *Database) putSession(s lease.Session) {
	if old := db.sessions.rows[s.ID]; old != nil {
		s.Node, s.Tenants = old.Node, old.Tenants
		s.BootID, s.LockFile = old.BootID, old.LockFile
		s.TTL, s.Registered = old.TTL, old.Registered
	}
	db.sessions.put(s)
}

func forEach[V any](rows []V, put func(V)) {
	for _, row := range rows {
		put(row)
	}
}
