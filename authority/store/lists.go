package store

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Counts are the totals of the lists for operators. A count loads no record, and ignores the
// fields After and Limit of its filter.
type Counts interface {
	CountLeases(ctx context.Context, f LeaseFilter) (int, error)
	CountWaiters(ctx context.Context, f WaiterFilter) (int, error)
	CountPromises(ctx context.Context, f PromiseFilter) (int, error)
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
func (f PromiseFilter) Cursor(r reservation.Reservation) Cursor {
	alive := r.State.Alive() && (f.AsOf.IsZero() || r.ExpiresAt.IsZero() || endedAfter(r.ExpiresAt, f.AsOf))
	return Cursor{Ended: !alive && !endedAfter(r.EndedAt, f.AsOf), ID: r.ID}
}

// Cursor returns the place of r in the list of f.
func (f KeyFilter) Cursor(r idempotency.Record) Cursor {
	id := r.Name.ID()
	return Cursor{Ended: r.State.Terminal() && !endedAfter(r.EndedAt, f.AsOf), At: r.BegunAt, Hash: id[:]}
}

// Fold returns text with A to Z in lower case. A search ignores the case of these letters only,
// because the databases agree on no others.
func Fold(text string) string {
	folded := []byte(text)
	for i, c := range folded {
		if 'A' <= c && c <= 'Z' {
			folded[i] = c + 'a' - 'A'
		}
	}
	return string(folded)
}
