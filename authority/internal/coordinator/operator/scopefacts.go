package operator

import (
	"cmp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ScopeFacts is all that is known of one scope. Every view takes its status and its forecast from this value.
type ScopeFacts struct {
	forecast.Input
	// Closure is nil if the scope is open, or beyond MaxClosures.
	Closure *Closure

	device deviceFacts // zero unless the inventory lists the scope
}

// ComputeForecast says what is in the way, and what happens to the first waiting jobs.
func (f *ScopeFacts) ComputeForecast() forecast.Scope {
	in := f.Input
	in.Block = f.Closure.toObstacle()
	in.Queue = in.Queue[:min(len(in.Queue), maxForecastJobs)]
	return forecast.Of(in)
}

// Shut returns the drain, or else the freeze, or else the reservation that is in force. It is nil if none is.
func (f *ScopeFacts) Shut() *reservation.Reservation {
	return cmp.Or(f.InForce(reservation.Drain), f.InForce(reservation.Freeze), f.InForce(reservation.Units))
}

// InForce returns the first reservation of a kind that is in force, or nil.
func (f *ScopeFacts) InForce(kind reservation.Kind) *reservation.Reservation {
	for i, r := range f.Reservations {
		if r.State == reservation.Active && r.Kind == kind {
			return &f.Reservations[i]
		}
	}
	return nil
}

// IsShared reports whether the scope is held in shared mode.
func (f *ScopeFacts) IsShared() bool { return slices.ContainsFunc(f.Held, lease.Lease.IsShared) }

// mainLease returns the first lease that takes a unit, or else the first one. The others run beside it.
// It returns nil if nobody holds the scope.
func (f *ScopeFacts) mainLease() *lease.Lease {
	if len(f.Held) == 0 {
		return nil
	}
	at := slices.IndexFunc(f.Held, func(l lease.Lease) bool { return l.Units() > 0 })
	return &f.Held[max(at, 0)]
}

// findReset returns nil unless the scope is blocked until a reset.
func (f *ScopeFacts) findReset() *Reset {
	if f.Closure == nil {
		return nil
	}
	return f.Closure.Reset
}

// ScopeIndex has the rows of many scopes, by scope. It builds a ScopeFacts only on demand, because that value is
// large. Once it is filled, it is safe for concurrent use.
type ScopeIndex struct {
	Records      map[scope.Scope]lease.Record
	Held         map[scope.Scope][]lease.Lease
	Queues       map[scope.Scope][]waitqueue.Waiter // in the order in which they are served
	SessionsByID map[string]lease.Session
	Closures     map[scope.Scope]*Closure // IndexScopes leaves it empty

	reservations map[string][]reservation.Reservation // of one scope, by its name
	patterns     []reservation.Reservation
}

// IndexScopes reads Scopes, Leases, Waiters, Sessions and Reservations of rows.
func IndexScopes(rows store.Survey) ScopeIndex {
	x := ScopeIndex{
		Records:      make(map[scope.Scope]lease.Record, len(rows.Scopes)),
		Held:         make(map[scope.Scope][]lease.Lease, len(rows.Leases)),
		Queues:       map[scope.Scope][]waitqueue.Waiter{},
		SessionsByID: make(map[string]lease.Session, len(rows.Sessions)),
		Closures:     map[scope.Scope]*Closure{},
		reservations: map[string][]reservation.Reservation{},
	}
	for _, r := range rows.Scopes {
		x.Records[r.Scope] = r
	}
	for i, l := range rows.Leases {
		if x.Held[l.Scope] == nil {
			x.Held[l.Scope] = rows.Leases[i : i+1 : i+1] // most scopes have one lease, and need no copy
		} else {
			x.Held[l.Scope] = append(x.Held[l.Scope], l)
		}
	}
	for _, w := range rows.Waiters {
		for _, a := range w.ScopeRequests {
			x.Queues[a.Scope] = append(x.Queues[a.Scope], w)
		}
	}
	for _, s := range rows.Sessions {
		x.SessionsByID[s.ID] = s
	}
	for _, r := range rows.Reservations {
		if strings.Contains(r.On, "*") {
			x.patterns = append(x.patterns, r)
		} else {
			x.reservations[r.On] = append(x.reservations[r.On], r)
		}
	}
	return x
}

// Collect returns the facts of a scope. One without a record counts as open.
func (x *ScopeIndex) Collect(s scope.Scope, rules lease.Facts, findPolicy func(lease.Record) lease.Policy) ScopeFacts {
	f := ScopeFacts{Closure: x.Closures[s],
		Rules:  rules,
		Record: x.Records[s]}
	f.Record.Scope = s
	f.Record.State = cmp.Or(f.Record.State, lease.Open)
	f.Policy = findPolicy(f.Record)
	f.Held = x.Held[s]
	f.Queue = x.Queues[s]
	f.Sessions = x.SessionsByID
	name := s.String()
	for _, stored := range slices.Concat(x.reservations[name], x.patterns) {
		if !stored.Matches(name) {
			continue
		}
		if r := rules.InEffect(stored); r.State.Alive() {
			f.Reservations = append(f.Reservations, r)
		}
	}
	slices.SortStableFunc(f.Reservations, func(a, b reservation.Reservation) int { return a.StartsAt.Compare(b.StartsAt) })
	return f
}
