package memory

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// loader locks and loads what a batch needs, in the order of the Postgres store. Each statement
// sees what was committed when it runs.
type loader struct {
	*call
	batch store.Batch
	ids   []scope.ID // of batch.Scopes
	began time.Time

	out  store.Loaded
	mine replicaRow // with this transaction counted; zero before Enlist
}

func (l *loader) loadBatch() error {
	l.began = l.now()
	for _, statement := range []func() error{l.loadCommands, l.loadScopes, l.loadKeys, l.loadSessions, l.loadFreezes, l.countCommit} {
		if err := statement(); err != nil {
			return err
		}
	}
	l.loadQueues()
	l.loadUnsettled()
	l.loadReservations()
	st := l.replicaStatus()
	l.out.Now, l.out.Generation, l.out.Identity, l.out.Switchover = st.Now, st.Generation, st.Identity, st.Switchover
	l.out.Domains, l.out.ClockSteps = st.Domains, st.ClockSteps
	return nil
}

// loadCommands waits for a transaction with the same ids, and then reads its results (FC-95).
func (l *loader) loadCommands() error {
	if err := l.lockRows(lockCommand, mapSlice(l.batch.Commands, commandKey)...); err != nil {
		return err
	}
	for i, cmd := range l.batch.Commands {
		if row, ok := l.commands.get(commandKey(cmd)); ok {
			putInMap(&l.out.Replayed, i, row.Stored)
		}
	}
	return nil
}

func (l *loader) loadScopes() error {
	if err := l.lockScopes(l.ids); err != nil {
		return err
	}
	for i, sc := range l.batch.Scopes {
		l.loadScope(&l.out, l.ids[i], sc)
	}
	return l.runHook(Point{Step: StepLocked}, store.ErrUnavailable)
}

func (r *records) loadScope(out *store.Loaded, id scope.ID, sc scope.Scope) {
	putInMap(&out.Scopes, id, r.scopeRecord(sc))
	if held := r.heldOfScope.of[sc]; len(held) > 0 {
		putInMap(&out.Leases, id, r.leases.cloneRows(held))
	}
}

// scopeRecord returns the row of a scope. A scope without one is open with epoch 0.
func (r *records) scopeRecord(sc scope.Scope) lease.Record {
	if rec, ok := r.scopes.get(sc); ok {
		return rec
	}
	return lease.Record{Scope: sc, State: lease.Open}
}

func (l *loader) loadKeys() error {
	ids := mapSlice(l.batch.Keys, idempotency.Name.ID)
	if err := l.lockRows(lockKey, mapSlice(ids, idempotency.ID.String)...); err != nil {
		return err
	}
	for _, id := range ids {
		if rec, ok := l.keys.get(id); ok {
			putInMap(&l.out.Keys, id, rec)
		}
	}
	return nil
}

// loadSessions locks the named sessions, and those of the nodes, the holders, the waiters and the
// owners of keys. It misses a session that is opened while it waits, as Postgres does.
func (l *loader) loadSessions() (err error) {
	ids := slices.Clone(l.batch.Sessions)
	for _, name := range l.batch.Nodes {
		ids = append(ids, mapSlice(l.openSessions.of[name], l.sessions.key)...)
	}
	waiters := append(l.waiters.lookup(l.batch.Waiters), l.overdueWaiters()...)
	for _, sc := range l.batch.Scopes {
		ids = append(ids, holderSessions(l.heldOfScope.of[sc])...)
		waiters = append(waiters, l.queueHeads(sc)...)
	}
	for _, w := range waiters {
		ids = append(ids, w.Session)
	}
	for _, k := range l.out.Keys {
		if k.State == idempotency.InProgress {
			ids = append(ids, k.Session)
		}
	}
	l.out.Sessions, err = l.lockSessions(ids)
	return err
}

// lockSessions locks those of the sessions that exist, and reads them afterwards.
func (c *call) lockSessions(ids []string) (map[string]lease.Session, error) {
	ids = mapSlice(c.sessions.lookup(ids), c.sessions.key)
	if err := c.lockRows(lockSession, ids...); err != nil {
		return nil, err
	}
	return c.sessionsByID(ids), nil
}

func (r *records) sessionsByID(ids []string) map[string]lease.Session {
	out := make(map[string]lease.Session, len(ids))
	for _, id := range ids {
		if s, ok := r.sessions.get(id); ok {
			out[id] = s
		}
	}
	return out
}

// holderSessions lists the sessions of leases.
func holderSessions(leases []*lease.Lease) []string {
	return mapSlice(leases, func(l *lease.Lease) string { return l.Session })
}

// countCommit counts the transaction in the row of the replica. It fails if the database lacks
// commits that were acknowledged to this process.
func (l *loader) countCommit() error {
	id := l.store.own.Replica
	if id == "" {
		return nil
	}
	mine, st, err := l.lockAndCountCommit(id)
	if st.Missing || st.Behind {
		return store.ErrBehind
	}
	l.mine = mine
	return err
}

// putInMap adds to a map that may be nil.
func putInMap[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}
