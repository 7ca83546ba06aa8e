package decide

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	VerbReserve   Verb = "reserve"
	VerbProlong   Verb = "prolong"
	VerbUnreserve Verb = "unreserve"
)

// Reserve reserves units of a scope, or closes it. A freeze is on no scope: s is
// zero.
func Reserve(s scope.Scope, r lease.ReserveRequest) Action {
	return Action{
		Verb:            VerbReserve,
		Scope:           s,
		allReservations: true,
		rule:            bind(lease.Reserve, r),
	}
}

// Prolong moves the end of a reservation on s, or of a freeze when s is zero.
func Prolong(s scope.Scope, r lease.ReservationRequest) Action {
	return Action{
		Verb:            VerbProlong,
		Scope:           s,
		allReservations: true,
		freeze:          freezeIDIfUnscoped(s, r.Seen.ID),
		rule:            bind(lease.Prolong, r),
	}
}

// Unreserve cancels a reservation on s, or lifts a drain of s, or a freeze
// when s is zero.
func Unreserve(s scope.Scope, r lease.ReservationRequest) Action {
	return Action{
		Verb:            VerbUnreserve,
		Scope:           s,
		allReservations: true,
		freeze:          freezeIDIfUnscoped(s, r.Seen.ID),
		rule:            bind(lease.Unreserve, r),
	}
}

// SettleFreeze stores that a freeze has begun or ended. A freeze is on no scope, so no settling of
// a scope does that.
func SettleFreeze(id string) Action {
	return Action{
		Verb:   VerbSettle,
		freeze: id,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.SettleFreeze(f, c)
		},
	}
}

// Unpack stores a part of the handover state of a domain: about s, or about freezes when s is zero.
func Unpack(s scope.Scope, p lease.HandoverState) Action {
	a := Action{
		Verb:            VerbSettle,
		Scope:           s,
		allReservations: len(p.End) > 0,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Unpack(f, c, p)
		},
	}
	for _, r := range slices.Concat(p.Add, p.End) {
		a.freeze = freezeIDIfUnscoped(s, r.ID)
	}
	return a
}

func freezeIDIfUnscoped(s scope.Scope, id string) string {
	if s.IsZero() {
		return id
	}
	return ""
}

// MaxLeaseHorizon returns how far ahead a lease can end that one of the scopes grants now,
// including the time that is kept free before a hard reservation. 0 means no bound.
func (d Decider) MaxLeaseHorizon(scopes []scope.Scope) time.Duration {
	var most time.Duration
	for _, sc := range scopes {
		p := d.Policies(sc)
		if p.MaxHold <= 0 {
			return 0
		}
		most = max(most, p.MaxHold+p.LockDelay)
	}
	return most
}

// reservationsOf lists the reservations on the action's scope, or the freeze that it names.
func (s *txState) reservationsOf(a Action) []reservation.Reservation {
	here := s.loaded.Reservations[s.scopeID(a.Scope)]
	if len(here) == 0 && len(s.reservations.order) == 0 && a.freeze == "" {
		return nil
	}
	var out []reservation.Reservation
	seen := map[string]bool{}
	add := func(r reservation.Reservation) {
		if current, changed := s.reservations.rows[r.ID]; changed {
			r = current
		}
		if !seen[r.ID] {
			seen[r.ID] = true
			out = append(out, r)
		}
	}
	if r, ok := s.loaded.Freezes[a.freeze]; ok {
		add(r)
	}
	if a.Scope.IsZero() {
		return out
	}
	for _, r := range here {
		add(r)
	}
	for _, id := range s.reservations.order {
		if r := s.reservations.rows[id]; r.Covers(a.Scope) {
			add(r)
		}
	}
	return out
}

// isDrainedOrFrozen reports whether a drain, or a freeze that the request does not override,
// closes the scope to it.
func (s *txState) isDrainedOrFrozen(f lease.Facts, a waitqueue.ScopeRequest) bool {
	return slices.ContainsFunc(s.reservationsOf(Action{Scope: a.Scope}), func(r reservation.Reservation) bool {
		overridden := r.Kind == reservation.Freeze && a.Override != ""
		return r.Kind != reservation.Units && !overridden && f.IsInForce(r)
	})
}

// nextReservationChange returns when time alone next changes the reservations of a scope, or the
// zero time.
func (s *txState) nextReservationChange(f lease.Facts, sc scope.Scope) time.Time {
	a := Action{Scope: sc}
	reservations := s.reservationsOf(a)
	if len(reservations) == 0 {
		return time.Time{}
	}
	return f.NextReservationChange(s.policyOf(sc), lease.Case{Scope: s.scopeRecord(sc), Reservations: reservations})
}
