package decide

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// The verbs of promises.
const (
	VerbReserve   Verb = "reserve"
	VerbProlong   Verb = "prolong"
	VerbUnreserve Verb = "unreserve"
)

// Reserve promises units of a scope, or closes it. A freeze is on no scope: s is
// zero.
func Reserve(s scope.Scope, r lease.ReserveRequest) Action {
	return Action{Verb: VerbReserve, Scope: s, calendar: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Reserve(f, p, c, r)
		}}
}

// Prolong moves the end of a reservation on s, or of a freeze when s is zero.
func Prolong(s scope.Scope, r lease.PromiseRequest) Action {
	return Action{Verb: VerbProlong, Scope: s, calendar: true, freeze: freezeID(s, r.Seen.ID),
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Prolong(f, p, c, r)
		}}
}

// Unreserve gives a reservation on s back, or lifts a drain of s, or a freeze
// when s is zero.
func Unreserve(s scope.Scope, r lease.PromiseRequest) Action {
	return Action{Verb: VerbUnreserve, Scope: s, calendar: true, freeze: freezeID(s, r.Seen.ID),
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Unreserve(f, p, c, r)
		}}
}

// SettleFreeze writes down what time has made of a freeze: it is on no scope
// whose settling could do that.
func SettleFreeze(id string) Action {
	return Action{Verb: VerbSettle, freeze: id, rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
		return lease.SettleFreeze(f, c)
	}}
}

// Unpack stores a part of what comes along with a domain: about s, or about freezes when s is zero.
func Unpack(s scope.Scope, p lease.Parcel) Action {
	a := Action{Verb: VerbSettle, Scope: s, calendar: len(p.End) > 0,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Unpack(f, c, p)
		}}
	for _, r := range slices.Concat(p.Add, p.End) {
		a.freeze = freezeID(s, r.ID)
	}
	return a
}

func freezeID(s scope.Scope, id string) string {
	if s.IsZero() {
		return id
	}
	return ""
}

// Ahead returns how far a lease may reach that one of the scopes grants now, with the time
// that is kept free before a hard reservation; 0: without bound.
func (d Desk) Ahead(scopes []scope.Scope) time.Duration {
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

// promisesOf lists what the action's rule may look at: what is promised on its
// scope, or the freeze that it names.
func (s *state) promisesOf(a Action) []reservation.Reservation {
	here := s.loaded.Promises[s.id(a.Scope)]
	if len(here) == 0 && len(s.promises.order) == 0 && a.freeze == "" {
		return nil
	}
	var out []reservation.Reservation
	seen := map[string]bool{}
	add := func(r reservation.Reservation) {
		if now, changed := s.promises.rows[r.ID]; changed {
			r = now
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
	for _, id := range s.promises.order {
		if r := s.promises.rows[id]; r.Covers(a.Scope) {
			add(r)
		}
	}
	return out
}

// shut reports whether a drain, or a freeze that the request does not override,
// closes the scope to it.
func (s *state) shut(f lease.Facts, a waitqueue.Ask) bool {
	return slices.ContainsFunc(s.promisesOf(Action{Scope: a.Scope}), func(r reservation.Reservation) bool {
		overridden := r.Kind == reservation.Freeze && a.Override != ""
		return r.Kind != reservation.Units && !overridden && r.At(f.Now).State == reservation.Active
	})
}

// turning is when time alone changes what is promised on a scope.
func (s *state) turning(f lease.Facts, sc scope.Scope) time.Time {
	a := Action{Scope: sc}
	promises := s.promisesOf(a)
	if len(promises) == 0 {
		return time.Time{}
	}
	return f.Turning(s.policy(sc), lease.Case{Scope: s.record(sc), Promises: promises})
}
