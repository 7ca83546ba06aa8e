package decide

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// A recheck locks the candidates of all waiters of a queue of devices, and decides each waiter exactly. It can
// lock thousands of devices, so this file decides when one is needed (DESIGN 3, Devices).
//
// A transaction that changes a device also locks its queue. It either leaves every waiter as a recheck
// would, or stores the time of a recheck as DueAt of the queue. Only a transaction that can decide exactly
// postpones that time. So any replica does the recheck, whichever one has asked for it.

const (
	// poolRecheck is the delay of a recheck that is needed. All changes within it share one.
	poolRecheck = 2 * time.Second
	// idleRecheck bounds the wait after a change that no transaction on the queue has seen, such as a
	// release on a replica whose inventory lacks the device.
	idleRecheck = 5 * time.Minute
)

// RequestRecheck makes a queue of devices due at once, if requests wait in it.
func RequestRecheck(queue scope.Scope) Action {
	return Action{
		Verb:  VerbSettle,
		Scope: queue,
		queueRule: func(s *txState, _ lease.Facts) lease.Answer {
			s.queues.dueNow[s.scopeID(queue)] = true
			return lease.Answer{Code: lease.Done}
		},
	}
}

// schedulePoolRecheck sets the time at which a queue of devices is due. Call it after the queue was served.
func (s *txDevices) schedulePoolRecheck(f lease.Facts, queue scope.Scope) {
	if s.tx.scopeRecord(queue).Queued == 0 {
		return
	}
	s.tx.scheduleQueueCheck(queue, f.Now.Add(idleRecheck))
	if f.Domains.HandsOver() { // its steps lock no device
		s.scheduleRecheck(f, queue)
	}
	for _, d := range s.byQueue[queue] {
		s.scheduleTimedRechecks(f, queue, d)
	}
	waiting := s.tx.waitersFor([]scope.Scope{queue})
	s.scheduleSetAsideRechecks(f, queue, waiting)
	if s.canDecideExactly(queue, waiting) {
		return
	}
	s.tx.scheduleQueueCheck(queue, cmp.Or(s.tx.loaded.Scopes[s.tx.scopeID(queue)].DueAt, store.AtOnce()))
	if s.leavesWaitersInDoubt(f, queue, waiting) {
		s.scheduleRecheck(f, queue)
	}
}

func (s *txDevices) scheduleRecheck(f lease.Facts, queue scope.Scope) {
	s.tx.scheduleQueueCheck(queue, f.Now.Add(poolRecheck))
}

// scheduleRecheckIfPaused takes the response of a device to w. No transaction marks the end of a pause.
func (s *txDevices) scheduleRecheckIfPaused(f lease.Facts, w waitqueue.Waiter, a lease.Answer) {
	if a.Code == lease.Busy && a.Reason != lease.NoReason {
		s.scheduleRecheck(f, w.ScopeRequests[0].Scope)
	}
}

// scheduleTimedRechecks covers the changes of a locked device for which no transaction will lock it.
func (s *txDevices) scheduleTimedRechecks(f lease.Facts, queue scope.Scope, d *inventory.Device) {
	if s.findWithholdReason(d.Scope) != "" { // the release of an alias does not lock the queue
		s.scheduleRecheck(f, queue)
	}
	rec, p := s.tx.scopeRecord(d.Scope), s.tx.policyOf(d.Scope)
	if by, expectsReports := s.tx.findReportDeadline(f, d.Scope); expectsReports { // after that it needs an operator
		s.tx.scheduleQueueCheck(queue, by)
	}
	reservations := s.tx.reservationsOf(Action{Scope: d.Scope})
	if len(reservations) == 0 {
		return
	}
	rec.Queued++ // NextReservationChange ignores the freezes of a scope for which nobody waits
	if at := f.NextReservationChange(p, lease.Case{Scope: rec, Reservations: reservations}); !at.IsZero() {
		s.tx.scheduleQueueCheck(queue, at)
	}
}

// leavesWaitersInDoubt reports whether the changes of this transaction may let a recheck grant, park or
// unpark a waiter. The usual ones do not: a device goes to the next waiter, or a waiter leaves.
func (s *txDevices) leavesWaitersInDoubt(f lease.Facts, queue scope.Scope, waiting []waitqueue.Waiter) bool {
	for _, w := range s.tx.queues.changed.all() {
		isInQueue := w.AsksForDevices() && w.ScopeRequests[0].Scope == queue
		if isInQueue && s.mayWaiterNeedRecheck(w, waiting) {
			return true
		}
	}
	hasChangedReservation := len(s.tx.reservations.order) > 0
	return slices.ContainsFunc(s.byQueue[queue], func(d *inventory.Device) bool {
		return hasChangedReservation || s.tx.hasScopeChanged(f, d.Scope) && s.mayDeviceNeedRecheck(f, d, waiting)
	})
}

// mayWaiterNeedRecheck is about a waiter that has joined its queue, has moved in it, or has left it.
func (s *txDevices) mayWaiterNeedRecheck(w waitqueue.Waiter, waiting []waitqueue.Waiter) bool {
	_, wasStored := s.tx.loaded.Waiters[w.ID]
	switch {
	case w.AsksForSeveralDevices(): // devices may be set aside for it
		return true
	case w.State != waitqueue.Waiting:
		return false
	case wasStored:
		return true
	}
	mayHaveSetAside := !s.isWholeQueueLoaded(w.ScopeRequests[0].Scope) || slices.ContainsFunc(waiting, waitqueue.Waiter.AsksForSeveralDevices)
	if len(w.HeldDevices) > 0 && mayHaveSetAside { // it may take such a device, or let another process take one
		return true
	}
	// The free list may lack a device for a new waiter, unless an earlier waiter would have taken that device.
	return !slices.ContainsFunc(waiting, func(earlier waitqueue.Waiter) bool { return s.waitsLike(w, earlier) })
}

// waitsLike reports whether a new waiter for one device is behind a stored one that can get the same devices.
func (s *txDevices) waitsLike(w, earlier waitqueue.Waiter) bool {
	_, wasStored := s.tx.loaded.Waiters[earlier.ID]
	isAhead := wasStored && earlier.Parked == "" && isEarlierKey(earlier.Key(), w.Key())
	mayPassOthers := w.Nested || w.Finishing || w.Continues
	if !isAhead || mayPassOthers || !slices.Equal(w.Selectors(), earlier.Selectors()) {
		return false
	}
	for d := range s.inventory.OfferPool(w.ScopeRequests[0].Scope)(w.Devices[0].Wanted()) {
		if s.known.MayUse(w, d) != s.known.MayUse(earlier, d) {
			return false
		}
	}
	return true
}

// mayDeviceNeedRecheck is about a locked device that has changed.
func (s *txDevices) mayDeviceNeedRecheck(f lease.Facts, d *inventory.Device, waiting []waitqueue.Waiter) bool {
	if s.tx.needsOperatorToOpen(f, waitqueue.ScopeRequest{Scope: d.Scope}) { // it may have been the last one in service
		return true
	}
	queue := s.inventory.QueueOf(d)
	mayLackParked := len(s.tx.loaded.Queues[s.tx.scopeID(queue)].Parked) >= store.Heads
	if mayLackParked && !s.isWholeQueueLoaded(queue) {
		return true
	}
	hasRoom := s.mayHaveRoom(f, d)
	return slices.ContainsFunc(waiting, func(w waitqueue.Waiter) bool {
		if !d.FitsAnySelector(w) || !s.known.MayUse(w, d) {
			return false
		}
		// A waiter that has not taken a free device may lack another one, which the free list has missed.
		return hasRoom || w.Parked != "" || s.isFullOf(d, newEnclosureTest(w))
	})
}

// listDueDevices returns the locked devices that a follow-up transaction has to offer to the rest of their queue.
func (s *txDevices) listDueDevices() []scope.Scope {
	var due []scope.Scope
	for _, queue := range s.queues {
		for _, d := range s.byQueue[queue] {
			if s.tx.queues.dueNow[s.tx.scopeID(d.Scope)] {
				due = append(due, d.Scope)
			}
		}
	}
	return due
}
