package memory

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func (s *Store) Set(ctx context.Context, session string, known []string) (store.Set, error) {
	var set store.Set
	err := s.runTransaction(ctx, "Set", store.ErrUnavailable, func(c *call) error {
		set = c.buildSessionSet(session, known)
		return c.checkMayServe()
	})
	return zeroOnError(set, err)
}

func (db *Database) buildSessionSet(session string, known []string) store.Set {
	own, ok := db.sessions.get(session)
	if !ok {
		return store.Set{}
	}
	requests := filterRows(db.waiters.lookup(known), func(w *waitqueue.Waiter) bool { return w.Session == session })
	return store.Set{
		Now:      db.now(),
		Identity: db.identity,
		Session:  own,
		Version:  own.Version(db.authority.generation),
		Leases:   db.leases.cloneRows(db.heldOfSession.of[session]),
		Ended:    db.endedLeases(session, known),
		Owed:     db.leases.cloneRows(filterRows(db.unsettled.rows, func(l *lease.Lease) bool { return l.Node == own.Node })),
		Waiters:  db.waiters.cloneRows(db.waiters.sortDistinct(append(requests, db.waitingOfSession.of[session]...))),
	}
}

// endedLeases returns those of the known leases that have ended, with the present holder.
func (r *records) endedLeases(session string, known []string) []store.EndedLease {
	var out []store.EndedLease
	for _, l := range r.leases.lookup(known) {
		if l.Session != session || isHeld(l) {
			continue
		}
		ended := store.EndedLease{Lease: cloneLease(*l)}
		if present := r.heldOfScope.of[l.Scope]; len(present) > 0 {
			successor := cloneLease(*present[0])
			ended.Successor = &successor
		}
		out = append(out, ended)
	}
	return out
}

func (s *Store) Scope(ctx context.Context, sc scope.Scope) (store.ScopeView, error) {
	return s.runRead(ctx, "Scope", func(db *Database) store.ScopeView {
		held := db.heldOfScope.of[sc]
		return store.ScopeView{Record: db.scopeRecord(sc), Leases: db.leases.cloneRows(held), Sessions: db.sessionsByID(holderSessions(held))}
	})
}

func (s *Store) Closed(ctx context.Context, limit int) ([]lease.Record, error) {
	return s.runRead(ctx, "Closed", func(db *Database) []lease.Record { return db.scopes.cloneRows(firstN(db.closedScopes.rows, limit)) })
}

func (s *Store) ClosedAfter(ctx context.Context, of store.Selection, after scope.ID, limit int) ([]lease.Record, error) {
	return s.runRead(ctx, "Closed", func(db *Database) []lease.Record {
		rows := filterRows(db.closedScopes.rows, func(r *lease.Record) bool { return r.Scope.ID().Compare(after) > 0 && of.Selects(r.Scope.String()) })
		slices.SortFunc(rows, func(a, b *lease.Record) int { return a.Scope.ID().Compare(b.Scope.ID()) })
		return db.scopes.cloneRows(applyLimit(rows, limit))
	})
}

// Sessions implements store.Store: those that have not ended, by node.
func (s *Store) Sessions(ctx context.Context) ([]lease.Session, error) {
	return s.runRead(ctx, "Sessions", func(db *Database) []lease.Session { return db.sessionsByNode(isOpen) })
}

func (s *Store) SessionsSince(ctx context.Context, at time.Time) ([]lease.Session, error) {
	return s.runRead(ctx, "SessionsSince", func(db *Database) []lease.Session {
		return db.sessionsByNode(func(s *lease.Session) bool { return isOpen(s) || !s.EndedAt.Before(at) })
	})
}

func (r *records) sessionsByNode(match func(*lease.Session) bool) []lease.Session {
	rows := r.sessions.scan(match)
	slices.SortStableFunc(rows, func(a, b *lease.Session) int { return strings.Compare(a.Node, b.Node) })
	return r.sessions.cloneRows(rows)
}

// dueClock compares deadlines with one reading of the clock.
type dueClock struct {
	now    time.Time
	maxTTL time.Duration
}

// hasPassed reports whether a deadline is set and has been reached.
func (h dueClock) hasPassed(at time.Time) bool { return !at.IsZero() && !at.After(h.now) }

// isDue is also true of a deadline that is further ahead than any ttl allows, which shows that the
// clock was stepped back.
func (h dueClock) isDue(at time.Time) bool { return h.hasPassed(at) || at.After(h.now.Add(h.maxTTL)) }

// isSessionOverdue reports whether a session has ended, or expired at least grace ago.
func (h dueClock) isSessionOverdue(s *lease.Session, grace time.Duration) bool {
	return s != nil && (!isOpen(s) || h.hasPassed(s.ExpiresAt.Add(grace)) || s.ExpiresAt.After(h.now.Add(max(h.maxTTL, s.TTL))))
}

func (s *Store) Due(ctx context.Context, grace time.Duration, limit int) ([]scope.Scope, error) {
	return s.runRead(ctx, "Due", func(db *Database) []scope.Scope {
		due := db.dueScopes(dueClock{now: db.now(), maxTTL: s.opts.MaxTTL}, grace)
		if len(due) <= limit {
			return due
		}
		// The scopes take turns, so that those which stay due cannot hide another one.
		from := db.dueTurn % len(due)
		db.dueTurn = from + limit
		return slices.Concat(due[from:], due[:from])[:limit]
	})
}

func (r *records) dueScopes(h dueClock, grace time.Duration) []scope.Scope {
	var due []scope.Scope
	for _, l := range r.held.rows {
		if r.isLeaseDue(h, l, grace) {
			due = append(due, l.Scope)
		}
	}
	for _, rec := range r.timedScopes.rows {
		if h.hasPassed(rec.DueAt) {
			due = append(due, rec.Scope)
		}
	}
	for _, w := range r.waiting.rows {
		if r.isWaiterDue(h, w) {
			due = append(due, w.Scopes()...)
		}
	}
	slices.SortFunc(due, scope.Scope.Compare)
	return slices.Compact(due)
}

func (r *records) isLeaseDue(h dueClock, l *lease.Lease, grace time.Duration) bool {
	s := r.sessions.rows[l.Session]
	if s != nil {
		grace = max(grace, s.Grace)
	}
	switch {
	case h.isSessionOverdue(s, grace), h.isSessionOverdue(s, 0) && r.hasWaitersFor(l.Scope):
		return true
	case l.State == lease.Granted:
		return h.isDue(l.ClaimBy)
	case l.State == lease.Draining:
		return h.isDue(l.DrainUntil) || (s != nil && !s.Applied.Before(l.DrainVersion))
	}
	return h.hasPassed(l.MaxUntil) || h.isDue(l.SupersedeUntil)
}

// hasWaitersFor also counts the requests for any device of its tenant, if s is a device.
func (r *records) hasWaitersFor(s scope.Scope) bool {
	if r.scopeRecord(s).Queued > 0 {
		return true
	}
	queue, _ := device.Queue(s.Tenant()) // the tenant of a scope is valid
	return s.Kind() == scope.Device && r.scopeRecord(queue).Queued > 0
}

func (r *records) isWaiterDue(h dueClock, w *waitqueue.Waiter) bool {
	return !w.WaitUntil.After(h.now) || h.isSessionOverdue(r.sessions.rows[w.Session], 0)
}

func (s *Store) Lease(ctx context.Context, id string) (*lease.Lease, error) {
	return s.runRead(ctx, "Lease", func(db *Database) *lease.Lease {
		if l, ok := db.leases.get(id); ok {
			return &l
		}
		return nil
	})
}
