package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// submitDeviceRequest grants devices to a new request, queues it, or returns the refusal.
func (s *txDevices) submitDeviceRequest(f lease.Facts, w waitqueue.Waiter, r Submission) lease.Answer {
	queue := w.ScopeRequests[0].Scope
	elsewhere := s.tx.checkOwnedHere(f, w)
	queueCase := s.tx.buildCase(Action{Scope: queue, Session: w.Session})
	inadmissible := lease.Admissible(s.tx.policyOf(queue), queueCase, w.Request(w.ScopeRequests[0]))
	if refused := cmp.Or(elsewhere, inadmissible); refused != nil {
		return *refused
	}
	session, _ := s.tx.lookupSession(w.Session)
	w.SessionTTL = session.TTL
	w.Nested = slices.ContainsFunc(s.tx.enclosingLeases(w.Lineage), newEnclosureTest(w))
	noWait := s.tx.checkMayWait(w, r, 0)
	s.demands = append(s.demands, s.inventory.ListDemands(w)...)
	s.tx.queues.newRequests[w.ID] = true
	s.tx.queues.changed.put(w.ID, w)
	s.serveDeviceQueue(f, queue, func(other waitqueue.Waiter) bool { return other.ID == w.ID })
	w, _ = s.tx.lookupWaiter(w.ID)
	a := s.tx.responseForWaiter(f, w)
	mayWait := r.Wait > 0 && noWait == nil
	switch {
	case len(s.tx.missingLocks) > 0: // the transaction runs again with more locks, so this response is never sent
		s.tx.queues.changed.drop(w.ID)
		return a
	case w.State != waitqueue.Waiting:
		s.tx.queues.changed.drop(w.ID)
		return a
	case mayWait && (r.Patient || w.Parked == ""):
		s.tx.enqueueWaiter(f, w)
		return a
	}
	refusal := s.refuseDeviceRequest(f, w, a)
	return *cmp.Or(noWait, &refusal)
}

// refuseDeviceRequest returns the refusal of a new request that cannot wait. A refusal does not rely on the free list.
func (s *txDevices) refuseDeviceRequest(f lease.Facts, w waitqueue.Waiter, a lease.Answer) lease.Answer {
	queue := w.ScopeRequests[0].Scope
	involved := s.listRequestsBehindRefusal(f, w)
	if !s.canDecideExactly(queue, involved) {
		s.lockCandidates(queue, involved)
	}
	s.tx.queues.changed.drop(w.ID)
	reset := s.tx.describeDeviceReset(f, w)
	if reset != "" && !a.Closed() {
		a.Detail += "; " + reset
	}
	return noWaitRefusal(w, s.tx.preferPause(f, w, a))
}

// grantFreeDevices gives the free devices to their waiters, unless nothing has changed since the last time.
func (s *txDevices) grantFreeDevices(f lease.Facts) {
	if !s.tx.queues.devicesServed {
		s.serveDeviceQueues(f, false)
		s.tx.queues.devicesServed = true
	}
}

// serveDeviceQueues serves each locked queue. With decidesAll it also parks and refuses the waiters that get nothing.
func (s *txDevices) serveDeviceQueues(f lease.Facts, decidesAll bool) {
	for _, queue := range s.queues {
		s.serveDeviceQueue(f, queue, func(waitqueue.Waiter) bool { return decidesAll })
	}
}

// serveDeviceQueue gives each waiter, in queue order, the first offered devices that fit (DESIGN 3, Devices).
// It runs for each request of a batch, so a waiter that no offered device fits only takes its place in
// line, unless mustDecide.
func (s *txDevices) serveDeviceQueue(f lease.Facts, queue scope.Scope, mustDecide func(waitqueue.Waiter) bool) {
	waiting := s.tx.waitersFor([]scope.Scope{queue})
	isWhole := s.isWholeQueueLoaded(queue)
	if len(waiting) == 0 && isWhole {
		return
	}
	offer := s.offerDevices(f, queue)
	assigned := map[*inventory.Device]bool{} // to a waiter that will soon be granted
	knownClosed := map[*inventory.Device]bool{}
	line := s.newDeviceLine(f, waiting)
	s.lastLine = line
	var passed []passedWaiter
	isSkipped := func(w waitqueue.Waiter) bool { return !mustDecide(w) && !offer.fitsAnySelector(w) }
	for _, w := range s.orderDeviceWaiters(f, waiting, isSkipped) {
		choice := s.chooseDevices(w, offer, func(d *inventory.Device) bool {
			return !assigned[d] && line.MayTake(w, d) && s.mayTakeDevice(f, w, d)
		})
		if choice.IsComplete() {
			if s.tryGrantDevices(f, w, offer, choice, s.listUncheckedDevices(passed, choice)) {
				s.recordPasses(line, passed, w, choice)
				continue
			}
			addDevices(assigned, choice)
		} else {
			if !isSkipped(w) {
				w = s.keepWaitingForDevices(f, line, w, knownClosed)
			}
			if w.State != waitqueue.Waiting || w.Parked != "" {
				continue
			}
			s.recordStalls(f, line, w)
			line.Add(w, choice)
		}
		if w.AsksForSeveralDevices() {
			passed = append(passed, passedWaiter{waiter: w, free: choice})
		}
	}
	if !isWhole {
		s.offerToUnloadedWaiters(f, queue, func(d *inventory.Device) bool { return !assigned[d] && !offer.isTaken[d] })
	}
}

// chooseDevices prefers locked devices for a request that has waited. If the free list is wrong, a later
// waiter would get them otherwise.
func (s *txDevices) chooseDevices(w waitqueue.Waiter, offer *deviceOffer, isUsable func(*inventory.Device) bool) inventory.Choice {
	choice := inventory.Match(w.Devices, offer.listFitting, isUsable)
	if !choice.IsComplete() || s.tx.queues.newRequests[w.ID] {
		return choice
	}
	certain := inventory.Match(w.Devices, offer.listFitting, func(d *inventory.Device) bool { return s.isLocked(d) && isUsable(d) })
	if certain.IsComplete() {
		return certain
	}
	return choice
}

func addDevices(to map[*inventory.Device]bool, choice inventory.Choice) {
	for _, d := range choice {
		to[d] = true
	}
}

// orderDeviceWaiters returns those that still wait for devices, in queue order. It includes the skipped ones
// only if devices may be set aside, because nothing else depends on them.
func (s *txDevices) orderDeviceWaiters(f lease.Facts, waiting []waitqueue.Waiter, isSkipped func(waitqueue.Waiter) bool) []waitqueue.Waiter {
	var out []waitqueue.Waiter
	needsLine := false
	for _, w := range waiting {
		if !w.AsksForDevices() || isSkipped(w) {
			continue
		}
		w = s.tx.expireOrPark(f, w)
		if w.State == waitqueue.Waiting {
			out = append(out, w)
			needsLine = needsLine || w.AsksForSeveralDevices()
		}
	}
	for _, w := range waiting {
		if needsLine && w.AsksForDevices() && isSkipped(w) {
			out = append(out, w)
		}
	}
	slices.SortFunc(out, func(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) })
	return out
}

func (s *txDevices) isWholeQueueLoaded(queue scope.Scope) bool {
	id := s.tx.scopeID(queue)
	return len(s.tx.loaded.Queues[id].Next)+len(s.tx.loaded.Queues[id].Parked) >= s.tx.loaded.Scopes[id].Queued
}

// tryGrantDevices grants the chosen devices, or requests a transaction that can. The grant also needs the
// locks of unchecked.
func (s *txDevices) tryGrantDevices(f lease.Facts, w waitqueue.Waiter, offer *deviceOffer, choice inventory.Choice, unchecked []scope.Scope) bool {
	queue := w.ScopeRequests[0].Scope
	isWholeQueue := s.isWholeQueueLoaded(queue)
	head := s.tx.loaded.Queues[s.tx.scopeID(queue)]
	isInOrder := isWholeQueue || slices.Contains(head.Next, w.ID)
	isLocked := !slices.ContainsFunc(choice, func(d *inventory.Device) bool { return !s.isLocked(d) })
	needs := append([]scope.Scope{queue}, inventory.ScopesOf(choice)...)
	if len(unchecked) > 0 {
		// The next transaction keeps the present locks. Otherwise two transactions could ask for each other for ever.
		needs = appendMissing(needs, inventory.ScopesOf(s.byQueue[queue])...)
		needs = appendMissing(needs, unchecked...)
	}
	session, _ := s.tx.lookupSession(w.Session)
	if !f.Alive(session) { // it keeps its place, because a heartbeat may still renew its session
		s.scheduleRecheck(f, queue)
		return false
	}
	switch {
	case isLocked && isInOrder && len(unchecked) == 0:
		s.grantChoice(f, w, offer, choice)
		return true
	case !s.tx.queues.newRequests[w.ID]:
		s.tx.addFollowUp(needs)
		s.scheduleRecheck(f, queue) // the follow-up can be lost
		if isLocked && isInOrder {
			for _, d := range choice {
				s.deferDevice(d)
			}
		}
	default:
		s.tx.missingLocks = append(s.tx.missingLocks, needs...)
		if !isWholeQueue {
			s.tx.missingQueues = append(s.tx.missingQueues, queue)
		}
		addDevices(s.requested, choice) // so that later requests of the batch choose other devices
		addDevices(offer.isTaken, choice)
	}
	return false
}

// keepWaitingForDevices handles a waiter that lacks a device, and returns its new state. With its candidates
// locked, it parks a waiter whose devices are out of service, and refuses one whose devices are gone.
func (s *txDevices) keepWaitingForDevices(f lease.Facts, line *inventory.Line, w waitqueue.Waiter, knownClosed map[*inventory.Device]bool) waitqueue.Waiter {
	queue := w.ScopeRequests[0].Scope
	detail := inventory.DescribeShortage(w)
	if first, isFound := line.FindWaiterInWayOf(w); isFound {
		detail = inventory.NameJobAhead(detail, first)
	}
	s.tx.queues.answers[w.ID] = []lease.Answer{{Code: lease.Busy, Detail: detail}}
	if !s.areCandidatesLocked(w) {
		return s.unparkAfterOutage(f, w)
	}
	if err := s.known.CheckSatisfiable(s.inventory, w); err != nil {
		s.tx.refuseWaiter(f, w, lease.Answer{Code: lease.Rejected, Reason: lease.NeverFits, Detail: err.Error()})
		refused, _ := s.tx.lookupWaiter(w.ID)
		return refused
	}
	if closed := s.checkDevicesOpen(f, w, knownClosed); closed != nil {
		s.tx.queues.answers[w.ID] = []lease.Answer{*closed}
		return s.tx.storeParking(w, w.ParkClosed(queue, closed.Reason, closed.Detail))
	}
	return s.tx.storeParking(w, s.parkDuringOutage(f, w))
}

// offerToUnloadedWaiters requests a transaction with the whole queue, if this one has changed a device
// that no loaded waiter has taken.
func (s *txDevices) offerToUnloadedWaiters(f lease.Facts, queue scope.Scope, isLeft func(*inventory.Device) bool) {
	for _, d := range s.byQueue[queue] {
		if s.tx.hasScopeChanged(f, d.Scope) && isLeft(d) && s.mayHaveRoom(f, d) {
			s.tx.addFollowUp([]scope.Scope{queue, d.Scope})
			s.deferDevice(d)
		}
	}
}

// deferDevice leaves a free device to a follow-up. Requests that name it wait for that, because they may be later.
func (s *txDevices) deferDevice(d *inventory.Device) {
	s.tx.queues.dueNow[s.tx.scopeID(d.Scope)] = true // the follow-up can be lost
	if s.tx.firstWaiter(d.Scope) != nil {
		s.deferred[d.Scope] = true
	}
}

// namesDeferredDevice reports whether w names a device that deferDevice has left to the next transaction.
func (s *txDevices) namesDeferredDevice(w waitqueue.Waiter) bool {
	return slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return w.Takes(a) && s.deferred[a.Scope] })
}

// mayHaveRoom reports whether some request might be granted a locked device. It is a quick test that
// saves asking Admit for each waiter.
func (s *txDevices) mayHaveRoom(f lease.Facts, d *inventory.Device) bool {
	c := s.tx.settleScope(f, d.Scope, "")
	units := 0
	for _, l := range c.Leases {
		if f.Alive(c.Sessions[l.Session]) || l.IsKeep() { // the lease of a paused job ends for a request
			units += l.Units()
		}
	}
	hasRoom := c.Scope.State == lease.Open && units < s.tx.policyOf(d.Scope).Slots()
	return hasRoom && !s.tx.isDrainedOrFrozen(f, waitqueue.ScopeRequest{Scope: d.Scope}) && s.isSelectable(d)
}

// mayTakeDevice reports whether w would be granted d. For a device that is not locked it trusts the free list.
func (s *txDevices) mayTakeDevice(f lease.Facts, w waitqueue.Waiter, d *inventory.Device) bool {
	request := w.Request(waitqueue.ScopeRequest{Scope: d.Scope, Units: 1})
	if !s.known.MayUse(w, d) {
		return false
	}
	if barred := f.CheckSiteMayGrant(d.Scope.String(), request.Finishing); barred != nil {
		s.scheduleRecheckIfPaused(f, w, *barred)
		return false
	}
	if !s.isLocked(d) {
		return true
	}
	if s.isNamedByEarlierRequest(w, d) {
		return false
	}
	answer, ok := f.Admit(s.tx.policyOf(d.Scope), s.tx.settleScope(f, d.Scope, w.Session), request)
	s.scheduleRecheckIfPaused(f, w, answer)
	return ok
}

// observeDevices returns the state of the locked devices, for the free list.
func (s *txDevices) observeDevices(f lease.Facts) []inventory.Observation {
	var out []inventory.Observation
	for _, queue := range s.queues {
		for _, d := range s.byQueue[queue] {
			c := s.tx.buildCase(Action{Scope: d.Scope})
			units := 0
			for _, l := range c.Leases {
				units += l.Units()
			}
			isOpenWithoutQueue := c.Scope.State == lease.Open && c.Scope.Queued == 0
			hasRoom := isOpenWithoutQueue && units < s.tx.policyOf(d.Scope).Slots()
			free := hasRoom && !slices.ContainsFunc(c.Reservations, f.IsInForce)
			out = append(out, inventory.Observation{Device: d, Free: free && s.isSelectable(d), Epoch: c.Scope.Epoch})
		}
	}
	return out
}

// checkDevicesHere returns the refusal of w if too few of its devices belong to this site.
func (s *txDevices) checkDevicesHere(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	var elsewhere *lease.Answer
	choice := inventory.Match(w.Devices, s.inventory.OfferPool(w.ScopeRequests[0].Scope), func(d *inventory.Device) bool {
		if !s.known.MayUse(w, d) {
			return false
		}
		refused := f.CheckOwnedHere(d.Scope)
		elsewhere = cmp.Or(elsewhere, refused)
		return refused == nil
	})
	if choice.IsComplete() {
		return nil
	}
	return elsewhere
}

// checkDevicesOpen returns the refusal of w if it needs a device that only an operator can open. All of
// its candidates must be locked. knownClosed collects such devices, so that the next waiters can skip them.
func (s *txDevices) checkDevicesOpen(f lease.Facts, w waitqueue.Waiter, knownClosed map[*inventory.Device]bool) *lease.Answer {
	var closed *inventory.Device
	encloses := newEnclosureTest(w)
	choice := inventory.Match(w.Devices, s.inventory.OfferPool(w.ScopeRequests[0].Scope), func(d *inventory.Device) bool {
		if closed != nil && knownClosed[d] {
			return false
		}
		if !s.known.MayUse(w, d) || f.CheckOwnedHere(d.Scope) != nil || s.isFullOf(d, encloses) {
			return false
		}
		opens := s.tx.opensWithoutOperator(f, waitqueue.Waiter{ScopeRequests: []waitqueue.ScopeRequest{{Scope: d.Scope}}})
		if !opens {
			closed = cmp.Or(closed, d)
			knownClosed[d] = true
		}
		return opens
	})
	if choice.IsComplete() || closed == nil {
		return nil
	}
	ask := waitqueue.ScopeRequest{Scope: closed.Scope, Units: 1}
	a, _ := f.Admit(s.tx.policyOf(closed.Scope), s.tx.settleScope(f, closed.Scope, w.Session), w.Request(ask))
	if !a.Closed() {
		return nil
	}
	return &lease.Answer{
		Code:   lease.Rejected,
		Reason: a.Reason,
		Detail: fmt.Sprintf("too few devices with %s are in service; %s is %s: %s", describeSelectors(w), closed.Scope, a.Reason, a.Detail),
	}
}

// newEnclosureTest returns a function that reports whether the holder of a lease may wait for w.
func newEnclosureTest(w waitqueue.Waiter) func(lease.Lease) bool {
	o := operationOf(w)
	return func(l lease.Lease) bool { return o.holds(l) && !w.IsPeerOf(l) }
}

// isFullOf reports whether all units of a locked device are held by live leases for which fits is true.
func (s *txDevices) isFullOf(d *inventory.Device, fits func(lease.Lease) bool) bool {
	units := 0
	for _, l := range s.tx.leasesOf(s.tx.scopeID(d.Scope)) {
		if l.State == lease.Live && !l.IsKeep() && fits(l) {
			units += l.Units()
		}
	}
	return units >= s.tx.policyOf(d.Scope).Slots()
}

func describeSelectors(w waitqueue.Waiter) string {
	return strings.Join(slices.Compact(w.Selectors()), " or with ")
}
