package overview

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Board is what one user can see of the authority. Its lists have the worst first. Many pages
// share a Board, so nobody may change it.
type Board struct {
	// Now is the time by the store's clock.
	Now    time.Time
	Leases []*Held
	// Waiters are in the order in which they are served.
	Waiters []*waitqueue.Waiter
	// Queues has the scopes for which requests wait.
	Queues []*Scope
	// Closed has the scopes with a Closure, unless a reset hook takes them or they are in Reopening.
	Closed []*Scope
	// Reopening has the scopes with a timed block.
	Reopening []*Scope
	// Unlisted counts the closed scopes beyond the first operator.MaxClosures, which are in neither list.
	Unlisted int
	Nodes    []*Node
	// Outages are those of the last hour that most nodes have shared, the oldest first. They are over, so they are no Cases.
	Outages []nodehealth.Outage
	// Reservations has those that are alive, in the order of their start.
	Reservations []reservation.Reservation
	// Calls and Keys have the effects and the idempotency keys whose outcome nobody knows.
	Calls []lease.Evidence
	Keys  []idempotency.Record
	Cases []Case

	Activity Activity
	// Version changes when anything but the time does.
	Version uint64

	// faults are those of the devices that the user may read.
	faults []operator.DeviceFault
	// resetting has the closed scopes that a reset hook takes. They are not in Closed.
	resetting []*Scope
	scopes    map[scope.Scope]*Scope
	bySession map[string]*Node
	byName    map[string][]*Node
	records   *records
	view      operator.View
}

// Scope is a scope that is held, waited for or closed.
type Scope struct {
	Scope  scope.Scope
	Name   string // Scope as text
	Status operator.ScopeStatus
	// OtherStatuses has what else closes it.
	OtherStatuses []operator.ScopeStatus
	// State is the most urgent of its statuses and of the states of its leases. It orders the lists.
	State   State
	Held    []*Held
	Queue   []*waitqueue.Waiter
	Oldest  time.Time                // since when the longest waiter waits
	Closure *operator.Closure        // nil: it is open, or not among the first operator.MaxClosures
	Shut    *reservation.Reservation // the freeze, drain or reservation that is active on it
	Usual   coordinator.Usual

	set *operator.ScopeSet
}

// Forecast reads no store. It simulates the queue, so call it only for the rows that a page shows.
func (s *Scope) Forecast() forecast.Scope {
	facts := s.set.Of(s.Scope)
	return facts.ComputeForecast()
}

// Waiting counts the requests that wait for the scope, as WaitingFor does.
func (s *Scope) Waiting() int { return WaitingFor([]*Scope{s}) }

// OnlyLease returns the lease of a scope that has exactly one holder, or nil.
func (s *Scope) OnlyLease() *lease.Lease {
	if len(s.Held) != 1 {
		return nil
	}
	return s.Held[0].Lease
}

// Keep returns the keep of a scope whose other holders, if it has any, are shared. Otherwise it returns nil.
func (s *Scope) Keep() (keep *lease.Lease) {
	for _, h := range s.Held {
		switch {
		case h.Lease.IsKeep() && keep == nil:
			keep = h.Lease
		case !h.Lease.IsShared():
			return nil
		}
	}
	return keep
}

// MainLease returns the lease that stands for all holders: the keep, or the only one. Otherwise it returns nil.
func (s *Scope) MainLease() *lease.Lease {
	if keep := s.Keep(); keep != nil {
		return keep
	}
	return s.OnlyLease()
}

// IsDeviceQueue reports whether requests for any device wait here.
func (s *Scope) IsDeviceQueue() bool { return device.IsQueue(s.Scope) }

// Held is a lease that has not ended.
type Held struct {
	Lease *lease.Lease
	Of    *Scope
	State State
	Node  *Node // nil: a user holds it, or its session has ended
}

func newBoard(r *records, p access.Operator) *Board {
	rows := r.scopes.Rows
	b := &Board{Now: r.now, records: r, view: operator.ViewOf(p), scopes: make(map[scope.Scope]*Scope, len(rows.Leases))}
	reads := b.view.Reads
	b.addNodes(r.nodes, p)
	b.addLeases(rows.Leases)
	b.addLostScopes(r.expired)
	b.addWaiters(rows.Waiters)
	b.addClosedScopes(rows.Scopes)
	b.addReservations(rows.Reservations, p)
	b.addUnknownOutcomes(r, p)
	b.faults = slices.DeleteFunc(slices.Clone(r.faults), func(f operator.DeviceFault) bool { return !reads(f.Scope) })
	b.sortWorstFirst()
	b.Cases = b.buildCases(slices.DeleteFunc(slices.Clone(r.pending), func(f lease.PendingForce) bool { return !reads(f.Scope) }))
	b.Activity = b.buildActivity()
	b.Version = b.computeVersion()
	return b
}

// Blocked counts the closed scopes, also those with a timed block. It leaves out those that a reset hook takes.
func (b *Board) Blocked() int { return len(b.Closed) + len(b.Reopening) + b.Unlisted }

// Scope returns what the Board knows of s. A scope of which it has no record counts as open.
func (b *Board) Scope(s scope.Scope) *Scope {
	if known := b.scopes[s]; known != nil {
		return known
	}
	return b.newScope(b.records.scopes.Of(s))
}

// IdleScope is Scope for a record that was read apart. It returns nil if the scope is among Scopes.
func (b *Board) IdleScope(rec lease.Record) *Scope {
	if b.scopes[rec.Scope] != nil {
		return nil
	}
	facts := b.records.scopes.Of(rec.Scope)
	facts.Record = rec
	return b.newScope(facts)
}

func (b *Board) newScope(f operator.ScopeFacts) *Scope {
	s := &Scope{Scope: f.Record.Scope, Name: f.Record.Scope.String(), Closure: f.Closure, Usual: f.Usual, set: b.records.scopes}
	s.Status, _ = f.DeriveStatus()
	s.OtherStatuses = f.ListOtherStatuses(s.Status)
	s.State = State(s.Status)
	for _, other := range s.OtherStatuses {
		s.raiseState(State(other))
	}
	if s.State == Blocked && s.Closure != nil && s.Closure.Verdict.Step == operator.StepAwaitTime {
		s.State = Reopening
	}
	if shut := f.Shut(); shut != nil {
		s.Shut = new(b.view.Reservation(*shut))
	}
	return s
}

func (s *Scope) raiseState(state State) {
	if state.Compare(s.State) < 0 {
		s.State = state
	}
}

// Detail returns State if that says more than the statuses: what is wrong with a holder, or that a block is timed.
// Otherwise it is empty.
func (s *Scope) Detail() State {
	if slices.Contains([]State{Overdue, Uncertain, Flapping, Draining, Reopening}, s.State) {
		return s.State
	}
	return ""
}

// Scopes returns all scopes that are held, waited for or closed, in no order.
func (b *Board) Scopes(yield func(*Scope) bool) {
	for _, s := range b.scopes {
		if !yield(s) {
			return
		}
	}
}

// LeaseOf returns the lease under which a write was sent. It is nil unless that lease holds the scope,
// or keeps it closed.
func (b *Board) LeaseOf(e lease.Evidence) *lease.Lease {
	s := b.Scope(e.Effect.Scope)
	for _, h := range s.Held {
		if h.Lease.ID == e.Effect.Lease {
			return h.Lease
		}
	}
	if s.Closure == nil {
		return nil
	}
	l := s.Closure.LeaseOf(e)
	if l.ID != e.Effect.Lease {
		return nil
	}
	return &l
}

// NodeOf returns the node of a session, or nil.
func (b *Board) NodeOf(session string) *Node { return b.bySession[session] }

func (b *Board) getOrAddScope(s scope.Scope) *Scope {
	known := b.Scope(s)
	b.scopes[s] = known
	return known
}

func (b *Board) addLeases(all []lease.Lease) {
	for i := range all {
		l := &all[i]
		if !b.view.Reads(l.Scope) {
			continue
		}
		h := &Held{Lease: l, Of: b.getOrAddScope(l.Scope), Node: b.bySession[l.Session]}
		h.State = StateOf(*l, h.Node, h.Of.Usual, b.Now)
		h.Of.raiseState(h.State)
		if h.Node != nil {
			h.Node.Held = append(h.Node.Held, h)
			h.Node.LeasesEndAt = clock.PickLater(h.Node.LeasesEndAt, b.records.scopes.ForecastEnd(*l))
		}
		h.Of.Held, b.Leases = append(h.Of.Held, h), append(b.Leases, h)
	}
}

// StateOf returns the state of a lease that has not ended. n may be nil.
func StateOf(l lease.Lease, n *Node, usual coordinator.Usual, now time.Time) State {
	var condition nodehealth.Condition
	if n != nil {
		condition = n.Health.Condition
	}
	switch {
	case l.State == lease.Draining:
		return Draining
	case l.Purpose == lease.Reconcile:
		return Claimed
	case condition == nodehealth.Silent:
		return Silent
	case condition == nodehealth.Uncertain, condition.IsOfAuthority():
		return Uncertain
	case l.Purpose == lease.Clean:
		return Cleaning
	case !hasAgreedEnd(l) && !l.IsDelegation() && usual.Overdue(now.Sub(l.AcquiredAt)): // these have their own times
		return Overdue
	case condition == nodehealth.Flapping:
		return Flapping
	}
	return Owned
}

// hasAgreedEnd reports whether l is a keep, or was acquired for a time. A mere limit is no such end.
func hasAgreedEnd(l lease.Lease) bool { return l.IsKeep() || !l.PlannedEnd().Equal(l.MaxUntil) }

func (b *Board) addWaiters(all []waitqueue.Waiter) {
	for i := range all {
		w, seen := &all[i], false
		for _, a := range w.ScopeRequests {
			if !b.view.Reads(a.Scope) {
				continue
			}
			s := b.getOrAddScope(a.Scope)
			if len(s.Queue) == 0 {
				b.Queues = append(b.Queues, s)
			}
			if len(s.Queue) == 0 || w.FirstAskedAt().Before(s.Oldest) {
				s.Oldest = w.FirstAskedAt()
			}
			s.Queue, seen = append(s.Queue, w), true
		}
		if seen {
			b.Waiters = append(b.Waiters, w)
		}
	}
}

func (b *Board) addClosedScopes(records []lease.Record) {
	for _, rec := range records {
		if rec.State == lease.Open || !b.view.Reads(rec.Scope) {
			continue
		}
		if b.records.scopes.Closures[rec.Scope] == nil {
			b.Unlisted++
			continue
		}
		switch s := b.getOrAddScope(rec.Scope); {
		case s.Closure.Cause == operator.CauseResetting:
			b.resetting = append(b.resetting, s)
		case s.Closure.Verdict.Step == operator.StepAwaitTime:
			b.Reopening = append(b.Reopening, s)
		default:
			b.Closed = append(b.Closed, s)
		}
	}
}

func (b *Board) addReservations(all []reservation.Reservation, p access.Operator) {
	readable := operator.Readable(p)
	for _, r := range all {
		if r.State.Alive() && readable.Selects(r.On) {
			b.Reservations = append(b.Reservations, b.view.Reservation(r))
		}
	}
	slices.SortFunc(b.Reservations, func(x, y reservation.Reservation) int {
		return cmp.Or(x.StartsAt.Compare(y.StartsAt), strings.Compare(x.ID, y.ID))
	})
}

// addUnknownOutcomes leaves out calls that are in flight, and killed commands, which are no calls.
func (b *Board) addUnknownOutcomes(r *records, p access.Operator) {
	for _, e := range r.calls {
		runs := slices.ContainsFunc(b.Scope(e.Effect.Scope).Held, func(h *Held) bool { return h.Lease.ID == e.Effect.Lease })
		if p.Reads(e.Effect.Scope) && !e.Effect.IsKilledCommand() && (e.Effect.State == effect.Unknown || !runs) {
			b.Calls = append(b.Calls, e)
		}
	}
	for _, k := range r.keys {
		if p.MayOn(access.Read, access.WholeTenant(k.Name.Tenant)) == nil {
			b.Keys = append(b.Keys, k)
		}
	}
}

// sortWorstFirst puts the worst first, and among equals what is waited for longest.
func (b *Board) sortWorstFirst() {
	slices.SortFunc(b.Queues, (*Scope).Compare)
	slices.SortFunc(b.Closed, (*Scope).Compare)
	slices.SortFunc(b.resetting, (*Scope).Compare)
	slices.SortFunc(b.Reopening, (*Scope).Compare)
	slices.SortFunc(b.Leases, (*Held).Compare)
	for _, s := range b.Closed {
		if n := b.findNodeInTenant(s.Closure.Last.Node, s.Scope.Tenant()); n != nil {
			n.Left = append(n.Left, s)
		}
	}
	slices.SortFunc(b.Nodes, (*Node).Compare)
}

// Compare orders scopes, the worst first.
func (s *Scope) Compare(o *Scope) int {
	return cmp.Or(s.State.Compare(o.State), s.compareWaits(o), strings.Compare(s.Name, o.Name))
}

func (s *Scope) compareWaits(o *Scope) int {
	if len(s.Queue) == 0 || len(o.Queue) == 0 {
		return cmp.Compare(len(o.Queue), len(s.Queue))
	}
	return s.Oldest.Compare(o.Oldest)
}

// Compare orders leases, the worst first.
func (h *Held) Compare(o *Held) int {
	if c := cmp.Or(h.State.Compare(o.State), h.Of.compareWaits(o.Of)); c != 0 {
		return c
	}
	return cmp.Or(h.Lease.AcquiredAt.Compare(o.Lease.AcquiredAt), strings.Compare(h.Lease.ID, o.Lease.ID))
}

func (b *Board) computeVersion() uint64 {
	sum := fnv.New64a()
	for _, h := range b.Leases {
		sum.Write([]byte(h.Lease.ID + string(h.State)))
		fmt.Fprint(sum, h.Lease.PlannedEnd().Unix())
	}
	for _, w := range b.Waiters {
		sum.Write(append([]byte(w.ID+w.Parked), byte(w.Priority)))
	}
	for _, s := range slices.Concat(b.Closed, b.resetting, b.Reopening) {
		c := s.Closure
		fmt.Fprint(sum, s.Name, c.Record.Epoch, c.Cause, len(c.Calls), len(c.Silent), c.TurnedAway)
	}
	for _, n := range b.Nodes {
		sum.Write(append([]byte(n.Name+string(n.State)), byte(len(n.Health.Uncertain))))
	}
	for _, r := range b.Reservations {
		fmt.Fprint(sum, r.ID, r.State, r.ExpiresAt.Unix())
	}
	fmt.Fprint(sum, b.Unlisted, len(b.Outages), len(b.Calls), len(b.Keys), len(b.Cases), b.faults)
	return sum.Sum64()
}
