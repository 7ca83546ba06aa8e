package store

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Counts are the totals of the lists for operators. A count loads no record, and ignores the
// fields After and Limit of its filter.
type Counts interface {
	CountLeases(ctx context.Context, f LeaseFilter) (int, error)
	// LeaseIDBefore returns the id of the nth lease, ended or not, that precedes an id. With the empty id it counts from
	// the newest lease. It returns "" if there are fewer. n begins at 1.
	LeaseIDBefore(ctx context.Context, id string, n int) (string, error)
	CountWaiters(ctx context.Context, f WaiterFilter) (int, error)
	CountReservations(ctx context.Context, f ReservationFilter) (int, error)
	CountKeys(ctx context.Context, f KeyFilter) (int, error)
	// CountClosed counts the scopes that are not open.
	CountClosed(ctx context.Context, of Selection) (int, error)
	// HeldBySession counts the leases that have not ended, by the id of their session.
	HeldBySession(ctx context.Context, of Selection) (map[string]int, error)
	// Positions returns the position of these requests in each of their queues. Parked requests
	// count, and a request that no longer waits has no position.
	Positions(ctx context.Context, requests []string) (map[InQueue]int, error)
}

// InQueue is one request in the queue of one scope.
type InQueue struct {
	Request string
	Scope   scope.ID
}

// Selection selects scopes by patterns for scope.Match. A scope must match one pattern of every
// group. So the empty Selection selects all scopes, and one with an empty group selects none.
type Selection [][]string

// And returns the selection of those scopes of s that also match one of the patterns.
func (s Selection) And(patterns ...string) Selection {
	if slices.Contains(patterns, "*") {
		return s
	}
	return append(slices.Clip(s), patterns)
}

// OfTenant returns the selection of those scopes of s that belong to a tenant. The empty tenant
// leaves s as it is.
func (s Selection) OfTenant(tenant string) Selection {
	if tenant == "" {
		return s
	}
	return s.And(tenant + "/*")
}

// Selects reports whether s selects a scope, given as text. A pattern, such as that of a freeze,
// is selected if it overlaps one pattern of every group.
func (s Selection) Selects(text string) bool {
	return !slices.ContainsFunc(s, func(group []string) bool {
		return !slices.ContainsFunc(group, func(pattern string) bool { return scope.Overlap(pattern, text) })
	})
}

// Cursor is the place of a row in its list. A filter with a cursor in After selects the rows that
// follow it, whether or not that row still exists.
//
// Requests, reservations and idempotency records are listed in two parts: first those that are open,
// then those that have ended. The field AsOf of their filters keeps a row in the first part if it
// ended after that time. With the same AsOf for all pages no row is listed twice.
type Cursor struct {
	Ended bool        `json:"x,omitzero"` // the row is in the second part
	At    time.Time   `json:"t,omitzero"`
	Epoch epoch.Epoch `json:"e,omitzero"`
	ID    string      `json:"i,omitzero"`
	Hash  []byte      `json:"h,omitzero"`
}

// endedAfter compares to the microsecond, as the databases do.
func endedAfter(ended, asOf time.Time) bool {
	return !asOf.IsZero() && ended.UnixMicro() > asOf.UnixMicro()
}

// Cursor returns the place of l in the list of f.
func (f LeaseFilter) Cursor(l lease.Lease) Cursor {
	if f.ByEpoch() {
		return Cursor{Epoch: l.Epoch}
	}
	return Cursor{ID: l.ID}
}

// ByEpoch reports whether the list is the history of one scope, which is ordered by epoch. Every
// other list of leases is ordered by id.
func (f LeaseFilter) ByEpoch() bool { return f.Ended && !f.Scope.IsZero() }

// Cursor returns the place of w in the list of f.
func (f WaiterFilter) Cursor(w waitqueue.Waiter) Cursor {
	if w.State == waitqueue.Waiting || endedAfter(w.EndedAt, f.AsOf) {
		return Cursor{At: w.OrderAt, ID: w.ID}
	}
	return Cursor{Ended: true, ID: w.ID}
}

// Cursor returns the place of a stored reservation in the list of f.
func (f ReservationFilter) Cursor(r reservation.Reservation) Cursor {
	alive := r.State.Alive() && (f.AsOf.IsZero() || r.ExpiresAt.IsZero() || endedAfter(r.ExpiresAt, f.AsOf))
	return Cursor{Ended: !alive && !endedAfter(r.EndedAt, f.AsOf), ID: r.ID}
}

// Cursor returns the place of r in the list of f.
func (f KeyFilter) Cursor(r idempotency.Record) Cursor {
	id := r.Name.ID()
	return Cursor{Ended: r.State.Terminal() && !endedAfter(r.EndedAt, f.AsOf), At: r.BegunAt, Hash: id[:]}
}

// Summaries are reads about many scopes at once.
type Summaries interface {
	// LastLeases returns the n leases with the highest epochs of each scope, ended or not, the
	// highest first. Its cost does not grow with the past of a scope.
	LastLeases(ctx context.Context, scopes []scope.Scope, n int) (map[scope.Scope][]lease.Lease, error)
	// LastJobs returns up to three leases of each scope, the highest epoch first. Two are ended jobs (IsEndedJob): the
	// last for which lease.Lease.IsNamedSuccess is true, and the last for which it is false. The third is the lease
	// with the OrdinalEpoch of the scope's record. Its cost does not grow with the past of a scope.
	LastJobs(ctx context.Context, scopes []scope.Scope) (map[scope.Scope][]lease.Lease, error)
	// OpenEffects lists the reported effects without an outcome whose leases are unsettled or have
	// not ended, by id.
	OpenEffects(ctx context.Context) ([]lease.Evidence, error)
	// EffectsUnder lists all that was reported under a lease, also if it is settled: the effects without
	// an outcome first, then the newest first.
	EffectsUnder(ctx context.Context, l lease.Lease, limit int) ([]lease.Evidence, error)
	// FindScopes returns the first scopes by name that were ever granted, are selected, and contain
	// the text as Fold compares it. total counts all of those. It reads every scope.
	FindScopes(ctx context.Context, of Selection, text string, limit int) (found []lease.Record, total int, err error)
	// ScopesAfter is FindScopes for the scopes whose names follow after. total also counts the earlier ones.
	ScopesAfter(ctx context.Context, of Selection, after string, limit int) (found []lease.Record, total int, err error)
	// ScopeNames returns the first limit names after after, of the scopes that FindScopes selects. counted
	// also includes the earlier names, but stops at limit. It scans the table once.
	ScopeNames(ctx context.Context, of Selection, text, after string, limit int) (names []string, counted int, err error)
	// Ordinals returns the first selected scopes by id that follow after and have an ordinal that has started
	// or succeeded. It reads every scope.
	Ordinals(ctx context.Context, of Selection, after scope.ID, limit int) ([]lease.Record, error)

	// The following reads use indexes, take no lock, and return their rows in any order.

	// RecordsOf returns the records of those scopes that have one.
	RecordsOf(ctx context.Context, scopes []scope.Scope) ([]lease.Record, error)
	// LeasesOn returns the leases of the scopes that have not ended.
	LeasesOn(ctx context.Context, scopes []scope.Scope) ([]lease.Lease, error)
	// SessionsByID returns those of the sessions that exist.
	SessionsByID(ctx context.Context, ids []string) ([]lease.Session, error)
	// ReservationsOn returns the pending and active reservations and drains of the scopes, and such
	// freezes of their tenants.
	ReservationsOn(ctx context.Context, scopes []scope.Scope) ([]reservation.Reservation, error)
}

// IsEndedJob reports whether an ordinary job has run under l, and has ended. That leaves out shared leases, keeps,
// checks, resets, delegations, and grants that nobody has claimed.
func IsEndedJob(l lease.Lease) bool {
	hasRun := l.State == lease.Ended && l.EndReason != lease.Unclaimed
	isOrdinary := l.Purpose == lease.Work && l.HasJob() && !l.IsShared()
	return hasRun && isOrdinary
}

// QuotaItem is one scope that a session holds or waits for.
type QuotaItem struct {
	ID      string // of the lease, or of the request that waits
	Waits   bool
	Session string
	Tenant  string
}

// Usages is the read that quotas need.
type Usages interface {
	// Usage lists, from one snapshot and in no order, each lease that has not ended and each
	// scope of each request that waits. It leaves out the leases of operators, which have no session.
	Usage(ctx context.Context) ([]QuotaItem, error)
}
