package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// horizon compares deadlines with one reading of the clock.
type horizon struct {
	now    time.Time
	maxTTL time.Duration
}

// passed reports whether a deadline is set and has come.
func (h horizon) passed(at time.Time) bool { return !at.IsZero() && !at.After(h.now) }

// due is also true of a deadline that lies further ahead than it can have been set. The clock was
// stepped back since.
func (h horizon) due(at time.Time) bool { return h.passed(at) || at.After(h.now.Add(h.maxTTL)) }

// silent reports whether a session has ended, or expired at least grace ago.
func (h horizon) silent(s *lease.Session, grace time.Duration) bool {
	return s != nil && (!isOpen(s) || h.passed(s.ExpiresAt.Add(grace)) || s.ExpiresAt.After(h.now.Add(max(h.maxTTL, s.TTL))))
}

// Due implements store.Store.
func (s *Store) Due(ctx context.Context, grace time.Duration, limit int) ([]scope.Scope, error) {
	return read(ctx, s, "Due", func(db *Database) []scope.Scope {
		due := db.dueScopes(horizon{now: db.now(), maxTTL: s.opts.MaxTTL}, grace)
		if len(due) <= limit {
			return due
		}
		// The scopes take turns, so that those which stay due cannot hide another one.
		from := db.dueTurn % len(due)
		db.dueTurn = from + limit
		return slices.Concat(due[from:], due[:from])[:limit]
	})
}

func (r *records) dueScopes(h horizon, grace time.Duration) []scope.Scope {
	var due []scope.Scope
	for _, l := range r.held.rows {
		if r.leaseDue(h, l, grace) {
			due = append(due, l.Scope)
		}
	}
	for _, rec := range r.timedScopes.rows {
		if h.passed(rec.DueAt) {
			due = append(due, rec.Scope)
		}
	}
	for _, w := range r.waiting.rows {
		if r.waiterDue(h, w) {
			due = append(due, w.Scopes()...)
		}
	}
	slices.SortFunc(due, scope.Scope.Compare)
	return slices.Compact(due)
}

func (r *records) leaseDue(h horizon, l *lease.Lease, grace time.Duration) bool {
	s := r.sessions.rows[l.Session]
	switch {
	case h.silent(s, grace), h.silent(s, 0) && r.record(l.Scope).Queued > 0:
		return true
	case l.State == lease.Granted:
		return h.due(l.ClaimBy)
	case l.State == lease.Draining:
		return h.due(l.DrainUntil) || (s != nil && !s.Applied.Before(l.DrainVersion))
	}
	return h.passed(l.MaxUntil) || h.due(l.SupersedeUntil)
}

func (r *records) waiterDue(h horizon, w *waitqueue.Waiter) bool {
	return !w.WaitUntil.After(h.now) || h.silent(r.sessions.rows[w.Session], 0)
}
