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

func (l *loader) load() error {
	l.began = l.now()
	for _, statement := range []func() error{l.loadCommands, l.loadScopes, l.loadKeys, l.loadSessions, l.loadFreezes, l.count} {
		if err := statement(); err != nil {
			return err
		}
	}
	l.loadQueues()
	l.loadLeftBehind()
	l.loadPromises()
	st := l.standing()
	l.out.Now, l.out.Generation, l.out.Identity, l.out.Switchover = st.Now, st.Generation, st.Identity, st.Switchover
	l.out.Domains = st.Domains
	return nil
}

// loadCommands waits for a transaction with the same ids, and then reads its results (FC-95).
func (l *loader) loadCommands() error {
	if err := l.lock(lockCommand, mapped(l.batch.Commands, commandKey)...); err != nil {
		return err
	}
	for i, cmd := range l.batch.Commands {
		if row, ok := l.commands.get(commandKey(cmd)); ok {
			set(&l.out.Replayed, i, row.Stored)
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
	return l.pass(Point{Step: StepLocked}, store.ErrUnavailable)
}

func (r *records) loadScope(out *store.Loaded, id scope.ID, sc scope.Scope) {
	set(&out.Scopes, id, r.record(sc))
	if held := r.heldOfScope.of[sc]; len(held) > 0 {
		set(&out.Leases, id, r.leases.copies(held))
	}
}

// record returns the row of a scope. A scope without one is open with epoch 0.
func (r *records) record(sc scope.Scope) lease.Record {
	if rec, ok := r.scopes.get(sc); ok {
		return rec
	}
	return lease.Record{Scope: sc, State: lease.Open}
}

func (l *loader) loadKeys() error {
	ids := mapped(l.batch.Keys, idempotency.Name.ID)
	if err := l.lock(lockKey, mapped(ids, idempotency.ID.String)...); err != nil {
		return err
	}
	for _, id := range ids {
		if rec, ok := l.keys.get(id); ok {
			set(&l.out.Keys, id, rec)
		}
	}
	return nil
}

// loadSessions locks the named sessions, and those of the nodes, the holders, the waiters and the
// owners of keys. It misses a session that is opened while it waits, as Postgres does.
func (l *loader) loadSessions() (err error) {
	ids := slices.Clone(l.batch.Sessions)
	for _, name := range l.batch.Nodes {
		ids = append(ids, mapped(l.openSessions.of[name], l.sessions.key)...)
	}
	waiters := append(l.waiters.lookup(l.batch.Waiters), l.overdue()...)
	for _, sc := range l.batch.Scopes {
		ids = append(ids, holders(l.heldOfScope.of[sc])...)
		waiters = append(waiters, l.heads(sc)...)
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
	ids = mapped(c.sessions.lookup(ids), c.sessions.key)
	if err := c.lock(lockSession, ids...); err != nil {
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

// holders lists the sessions of leases.
func holders(leases []*lease.Lease) []string {
	return mapped(leases, func(l *lease.Lease) string { return l.Session })
}

// count fails when the database lacks commits that this process was acknowledged.
func (l *loader) count() error {
	id := l.from.own.Replica
	if id == "" {
		return nil
	}
	mine, st, err := l.nextCommit(id)
	if st.Missing || st.Behind {
		return store.ErrBehind
	}
	l.mine = mine
	return err
}

// set adds to a map that may be nil.
func set[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}
