package forecast

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// load is what some holders take of a scope.
type load struct {
	units  int // of ordinary holders
	shared int // the number of shared holders
}

func (l load) plus(other load) load {
	return load{units: l.units + other.units, shared: l.shared + other.shared}
}

func (l load) minus(other load) load {
	return load{units: l.units - other.units, shared: l.shared - other.shared}
}

func (s *simulation) loadOfLease(l *lease.Lease) load {
	switch {
	case l.IsShared():
		return load{shared: 1}
	case l.Exclusive:
		return load{units: s.slots}
	}
	return load{units: l.Units()}
}

func (r *request) load() load {
	if r.waiter.Options.Shared {
		return load{shared: 1}
	}
	return load{units: r.ask.Units}
}

func (r *request) ownsReservation(o Obstacle) bool { return o.Reservation.ID == r.ask.Reservation }

// isRepair reports whether r is admitted to a closed scope, to reconcile or reset it.
func (r *request) isRepair() bool {
	return r.waiter.Purpose == lease.Reconcile || r.waiter.Purpose == lease.Clean
}

// dependsOnMore reports whether more than this scope decides when r starts.
func (r *request) dependsOnMore() bool {
	needsOtherScopes := r.waiter.IsSet() || r.waiter.AsksForDevices()
	return needsOtherScopes || r.waiter.Heir || r.isRepair()
}

// closure is a time in which the scope is blocked, frozen or drained.
type closure struct {
	kind        Kind
	from, until time.Time // zero: it has begun, and it has no known end
}

// isInForce takes zero times as a closure does.
func isInForce(from, until, now time.Time) bool {
	hasEnded := !until.IsZero() && !until.After(now)
	return !from.After(now) && !hasEnded
}

// decideTurn returns what the engine does with r now, if running jobs take their usual time. It adds to the doubt
// if other durations give another result.
func (s *simulation) decideTurn(r *request) waitqueue.Turn {
	if s.isClosedTo(r) {
		return waitqueue.Passes
	}
	if r.isParkedElsewhere { // it can return to this queue at any time
		s.doubt.isEstimate = true
		return waitqueue.Passes
	}
	fixed := s.fixed
	if keep := s.findKeepOf(r); keep != nil {
		fixed = fixed.minus(s.loadOfLease(keep))
	}
	reserved := s.countReservedAgainst(r)
	turnWith := func(running load) waitqueue.Turn { return s.findTurn(r, fixed.plus(running), reserved) }

	likely := turnWith(s.estimated.plus(s.openEnded))
	if turnWith(load{}) != turnWith(s.everRun) {
		s.doubt.isEstimate = true
	}
	if likely != turnWith(s.estimated) || r.dependsOnMore() {
		s.doubt.isUnknown = true
	}
	return likely
}

// findTurn follows [lease.Facts.Admit]: a job that only reservations keep out is parked, and lets others pass.
func (s *simulation) findTurn(r *request, held load, reserved int) waitqueue.Turn {
	needed := held.units + r.ask.Units
	waitsForShared := held.shared > 0 && !r.waiter.Options.Shared
	switch {
	case r.ask.Units == 0:
		return waitqueue.Done
	case waitsForShared || needed > s.slots:
		return waitqueue.Stays
	case needed+reserved > s.slots:
		return waitqueue.Passes
	}
	return waitqueue.Done
}

// isClosedTo reports whether r is parked now, whatever the holders do. It adds to the doubt if that can end at any time.
func (s *simulation) isClosedTo(r *request) bool {
	if r.isRepair() {
		return false
	}
	if own := s.findReservationOf(r); own != nil && own.From.After(s.now) {
		return true
	}
	mayOpenAnyTime := false
	for _, c := range s.closures {
		isOverridden := c.kind == Frozen && r.ask.Override != ""
		switch {
		case isOverridden || !isInForce(c.from, c.until, s.now):
		case c.kind.endsAtUnknownTime():
			mayOpenAnyTime = true
		default:
			return true
		}
	}
	if mayOpenAnyTime {
		s.doubt.isUnknown = true
	}
	return mayOpenAnyTime
}

// countReservedAgainst returns the units that are now reserved for others than r. A job that fits into its own
// reservation gives way only to hard ones.
func (s *simulation) countReservedAgainst(r *request) (units int) {
	own := s.findReservationOf(r)
	hasOwn := own != nil && isInForce(own.From, own.Until, s.now)
	if r.ask.Reservation != "" && !hasOwn { // it has ended, so the job may be rejected
		s.doubt.isUnknown = true
	}
	fitsOwn := hasOwn && r.ask.Units <= own.Reservation.Units
	for _, o := range s.reservations {
		givesWay := !r.ownsReservation(o) && (o.Reservation.Hard || !fitsOwn)
		if givesWay && isInForce(o.From, o.Until, s.now) {
			units += o.Reservation.Units
		}
	}
	return units
}

func (s *simulation) findReservationOf(r *request) *Obstacle {
	if at := slices.IndexFunc(s.reservations, r.ownsReservation); at >= 0 {
		return &s.reservations[at]
	}
	return nil
}

func (s *simulation) findKeepOf(r *request) *lease.Lease {
	if r.waiter.Lineage == "" {
		return nil
	}
	for _, keep := range s.keeps {
		if keep.KeptFor(r.waiter.Lineage) {
			return keep
		}
	}
	return nil
}
