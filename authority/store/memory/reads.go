package memory

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Set implements store.Store.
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
		Now: db.now(), Identity: db.identity, Session: own, Version: own.Version(db.authority.generation),
		Leases:  db.leases.cloneRows(db.heldOfSession.of[session]),
		Ended:   db.endedLeases(session, known),
		Owed:    db.leases.cloneRows(filterRows(db.unsettled.rows, func(l *lease.Lease) bool { return l.Node == own.Node })),
		Waiters: db.waiters.cloneRows(db.waiters.sortDistinct(append(requests, db.waitingOfSession.of[session]...))),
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

// Scope implements store.Store.
func (s *Store) Scope(ctx context.Context, sc scope.Scope) (store.ScopeView, error) {
	return runRead(ctx, s, "Scope", func(db *Database) store.ScopeView {
		held := db.heldOfScope.of[sc]
		return store.ScopeView{Record: db.scopeRecord(sc), Leases: db.leases.cloneRows(held), Sessions: db.sessionsByID(holderSessions(held))}
	})
}

// Closed implements store.Store.
func (s *Store) Closed(ctx context.Context, limit int) ([]lease.Record, error) {
	return runRead(ctx, s, "Closed", func(db *Database) []lease.Record { return db.scopes.cloneRows(firstN(db.closedScopes.rows, limit)) })
}

// ClosedAfter implements store.Store.
func (s *Store) ClosedAfter(ctx context.Context, of store.Selection, after scope.ID, limit int) ([]lease.Record, error) {
	return runRead(ctx, s, "Closed", func(db *Database) []lease.Record {
		rows := filterRows(db.closedScopes.rows, func(r *lease.Record) bool { return r.Scope.ID().Compare(after) > 0 && of.Selects(r.Scope.String()) })
		slices.SortFunc(rows, func(a, b *lease.Record) int { return a.Scope.ID().Compare(b.Scope.ID()) })
		return db.scopes.cloneRows(applyLimit(rows, limit))
	})
}

// Sessions implements store.Store: those that have not ended, by node.
func (s *Store) Sessions(ctx context.Context) ([]lease.Session, error) {
	return runRead(ctx, s, "Sessions", func(db *Database) []lease.Session { return db.sessionsByNode(isOpen) })
}

// SessionsSince implements store.Store.
func (s *Store) SessionsSince(ctx context.Context, at time.Time) ([]lease.Session, error) {
	return runRead(ctx, s, "SessionsSince", func(db *Database) []lease.Session {
		return db.sessionsByNode(func(s *lease.Session) bool { return isOpen(s) || !s.EndedAt.Before(at) })
	})
}

func (r *records) sessionsByNode(match func(*lease.Session) bool) []lease.Session {
	rows := r.sessions.scan(match)
	slices.SortStableFunc(rows, func(a, b *lease.Session) int { return strings.Compare(a.Node, b.Node) })
	return r.sessions.cloneRows(rows)
}
