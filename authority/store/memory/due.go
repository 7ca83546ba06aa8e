package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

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

// Due implements store.Store.
func (s *Store) Due(ctx context.Context, grace time.Duration, limit int) ([]scope.Scope, error) {
	return runRead(ctx, s, "Due", func(db *Database) []scope.Scope {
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
	case h.isSessionOverdue(s, grace), h.isSessionOverdue(s, 0) && r.scopeRecord(l.Scope).Queued > 0:
		return true
	case l.State == lease.Granted:
		return h.isDue(l.ClaimBy)
	case l.State == lease.Draining:
		return h.isDue(l.DrainUntil) || (s != nil && !s.Applied.Before(l.DrainVersion))
	}
	return h.hasPassed(l.MaxUntil) || h.isDue(l.SupersedeUntil)
}

func (r *records) isWaiterDue(h dueClock, w *waitqueue.Waiter) bool {
	return !w.WaitUntil.After(h.now) || h.isSessionOverdue(r.sessions.rows[w.Session], 0)
}
