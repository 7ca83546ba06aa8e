package memory_test

import (
	"io"
	"iter"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func newDatabase() *memory.Database {
	return memory.New(memory.Config{Now: func() time.Time { return time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC) }})
}

func billing(t *testing.T) scope.Scope {
	sc, err := scope.Parse("acme/environment:billing")
	require.NoError(t, err)
	return sc
}

// increment raises the epoch of one scope.
func increment(t *testing.T, s store.Store) error {
	return s.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{billing(t)}}, func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[billing(t).ID()]
		rec.Epoch++
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	})
}

func increments(t *testing.T, db *memory.Database) int {
	v, err := db.Open(memory.Options{}).Scope(t.Context(), billing(t))
	require.NoError(t, err)
	return int(v.Record.Epoch)
}

// suspended is an increment that stands at a step.
type suspended struct {
	*memory.Store
	at     memory.Point
	finish func() error
}

func suspend(t *testing.T, db *memory.Database, step memory.Step) *suspended {
	s := &suspended{}
	var err error
	next, stop := iter.Pull(func(yield func(memory.Point) bool) {
		s.Store = db.Open(memory.Options{Hook: func(p memory.Point) error {
			if p.Step == step {
				yield(p)
			}
			return nil
		}})
		err = increment(t, s)
	})
	s.at, _ = next()
	require.Equal(t, step, s.at.Step)
	s.finish = func() error {
		stop()
		return err
	}
	return s
}

func TestASuspendedTransactionKeepsItsLocks(t *testing.T) {
	db := newDatabase()
	first := suspend(t, db, memory.StepCommit)
	second := suspend(t, db, memory.StepWait)
	require.False(t, second.at.Ready())
	require.Zero(t, increments(t, db))
	require.ErrorIs(t, suspend(t, db, memory.StepWait).finish(), store.ErrConflict, "lock timeout")

	require.NoError(t, first.finish())
	require.True(t, second.at.Ready())
	require.NoError(t, second.finish())
	require.Equal(t, 2, increments(t, db))
}

func TestADisconnectedTransactionCannotCommit(t *testing.T) {
	for name, disconnect := range map[string]func(*memory.Database, *memory.Store){
		"disconnect": func(_ *memory.Database, s *memory.Store) { s.Disconnect() },
		"kill":       func(_ *memory.Database, s *memory.Store) { s.Kill() },
		"restore":    func(db *memory.Database, _ *memory.Store) { db.Restore(db.Snapshot(), memory.FileCopy) },
	} {
		t.Run(name, func(t *testing.T) {
			db := newDatabase()
			frozen := suspend(t, db, memory.StepCommit)
			disconnect(db, frozen.Store)
			for range 2 {
				require.NoError(t, increment(t, db.Open(memory.Options{})))
			}
			require.ErrorIs(t, frozen.finish(), store.ErrOutcomeUnknown)
			require.Equal(t, 2, increments(t, db))
		})
	}
}

func TestAFailedStepWritesAllOrNothing(t *testing.T) {
	for _, c := range []struct {
		step    memory.Step
		err     error
		written int
	}{
		{memory.StepBegin, store.ErrUnavailable, 0},
		{memory.StepLocked, store.ErrUnavailable, 0},
		{memory.StepLoaded, store.ErrUnavailable, 0},
		{memory.StepCommit, store.ErrOutcomeUnknown, 0},
		{memory.StepAnswer, store.ErrOutcomeUnknown, 1},
	} {
		t.Run(string(c.step), func(t *testing.T) {
			db := newDatabase()
			s := db.Open(memory.Options{Hook: func(p memory.Point) error {
				if p.Step == c.step {
					return io.EOF
				}
				return nil
			}})
			require.ErrorIs(t, increment(t, s), c.err)
			require.Equal(t, c.written, increments(t, db))
			require.NoError(t, increment(t, db.Open(memory.Options{})), "the lock was released")
		})
	}
}
