package decide

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// submitDeviceRequest grants devices to a new request, queues it, or returns the refusal.
func (s *txState) submitDeviceRequest(f lease.Facts, w waitqueue.Waiter, r Submission) lease.Answer {
	queue := w.Asks[0].Scope
	elsewhere := s.checkOwnedHere(f, w)
	queueCase := s.buildCase(Action{Scope: queue, Session: w.Session})
	inadmissible := lease.Admissible(s.policyOf(queue), queueCase, w.Request(w.Asks[0]))
	if refused := cmp.Or(elsewhere, inadmissible); refused != nil {
		return *refused
	}
	session, _ := s.lookupSession(w.Session)
	w.SessionTTL = session.TTL
	w.Nested = slices.ContainsFunc(s.lineageLeases(), newEnclosureTest(w))
	noWait := s.checkMayWait(w, r, 0)
	s.devices.demands = append(s.devices.demands, s.currentInventory().ListDemands(w)...)
	s.queues.newRequests[w.ID] = true
	s.queues.changed.put(w.ID, w)
	s.serveDeviceQueue(f, queue, func(other waitqueue.Waiter) bool { return other.ID == w.ID })
	w, _ = s.lookupWaiter(w.ID)
	a := s.responseForWaiter(f, w)
	mayWait := r.Wait > 0 && noWait == nil
	switch {
	case len(s.missingLocks) > 0:
		// The transaction runs again with more locks, so this response is never sent. w stays, so that
		// later requests of the batch choose other devices.
		return a
	case w.State != waitqueue.Waiting:
		s.queues.changed.drop(w.ID)
		return a
	case mayWait && (r.Patient || w.Parked == ""):
		s.enqueueWaiter(f, w)
		return a
	}
	refusal := s.refuseDeviceRequest(f, w, a)
	return *cmp.Or(noWait, &refusal)
}

// refuseDeviceRequest returns the refusal of a new request that cannot wait. A refusal does not rely on the free list.
func (s *txState) refuseDeviceRequest(f lease.Facts, w waitqueue.Waiter, a lease.Answer) lease.Answer {
	queue := w.Asks[0].Scope
	involved := s.listRequestsBehindRefusal(f, w)
	if !s.canDecideExactly(queue, involved) {
		s.lockCandidates(queue, involved)
	}
	s.queues.changed.drop(w.ID)
	reset := s.describeDeviceReset(f, w)
	if reset != "" && !a.Closed() {
		a.Detail += "; " + reset
	}
	return noWaitRefusal(w, s.preferPause(f, w, a))
}

// grantFreeDevices gives the free devices to their waiters, unless nothing has changed since the last time.
func (s *txState) grantFreeDevices(f lease.Facts) {
	if !s.queues.devicesServed {
		s.serveDeviceQueues(f, false)
		s.queues.devicesServed = true
	}
}

// serveDeviceQueues serves each locked queue. With decidesAll it also parks and refuses the waiters that get nothing.
func (s *txState) serveDeviceQueues(f lease.Facts, decidesAll bool) {
	for _, queue := range s.devices.queues {
		s.serveDeviceQueue(f, queue, func(waitqueue.Waiter) bool { return decidesAll })
	}
}

// serveDeviceQueue gives each waiter, in queue order, the first offered devices that fit (DESIGN 3, Devices).
// It runs for each request of a batch, so a waiter that no offered device fits only takes its place in
// line, unless mustDecide.
func (s *txState) serveDeviceQueue(f lease.Facts, queue scope.Scope, mustDecide func(waitqueue.Waiter) bool) {
	waiting := s.waitersFor([]scope.Scope{queue})
	isWhole := s.isWholeQueueLoaded(queue)
	if len(waiting) == 0 && isWhole {
		return
	}
	offer := s.offerDevices(f, queue)
	assigned := map[*inventory.Device]bool{} // to a waiter that will soon be granted
	line := s.newDeviceLine(f, waiting)
	s.devices.lastLine = line
	var passed []passedWaiter
	isSkipped := func(w waitqueue.Waiter) bool { return !mustDecide(w) && !offer.fitsAnySelector(w) }
	for _, w := range s.orderDeviceWaiters(f, waiting, isSkipped) {
		choice := s.chooseDevices(w, offer, func(d *inventory.Device) bool {
			return !assigned[d] && line.MayTake(w, d) && s.mayTakeDevice(f, w, d)
		})
		if choice.IsComplete() {
			if s.tryGrantDevices(f, w, choice, s.listUncheckedDevices(passed, choice)) {
				s.recordPasses(line, passed, w, choice)
				continue
			}
			addDevices(assigned, choice)
		} else {
			if !isSkipped(w) {
				w = s.keepWaitingForDevices(f, line, w)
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
func (s *txState) chooseDevices(w waitqueue.Waiter, offer *deviceOffer, isUsable func(*inventory.Device) bool) inventory.Choice {
	choice := inventory.Match(w.Devices, offer.listFitting, isUsable)
	if !choice.IsComplete() || s.queues.newRequests[w.ID] {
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
func (s *txState) orderDeviceWaiters(f lease.Facts, waiting []waitqueue.Waiter, isSkipped func(waitqueue.Waiter) bool) []waitqueue.Waiter {
	var out []waitqueue.Waiter
	needsLine := false
	for _, w := range waiting {
		if !w.AsksForDevices() || isSkipped(w) {
			continue
		}
		w = s.expireOrPark(f, w)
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

func (s *txState) isWholeQueueLoaded(queue scope.Scope) bool {
	id := s.scopeID(queue)
	return len(s.loaded.Queues[id].Next)+len(s.loaded.Queues[id].Parked) >= s.loaded.Scopes[id].Queued
}

// tryGrantDevices grants the chosen devices, or requests a transaction that can. The grant also needs the
// locks of unchecked.
func (s *txState) tryGrantDevices(f lease.Facts, w waitqueue.Waiter, choice inventory.Choice, unchecked []scope.Scope) bool {
	queue := w.Asks[0].Scope
	isWholeQueue := s.isWholeQueueLoaded(queue)
	head := s.loaded.Queues[s.scopeID(queue)]
	isInOrder := isWholeQueue || slices.Contains(head.Next, w.ID)
	isLocked := !slices.ContainsFunc(choice, func(d *inventory.Device) bool { return !s.isLocked(d) })
	needs := append([]scope.Scope{queue}, inventory.ScopesOf(choice)...)
	if len(unchecked) > 0 {
		// The next transaction keeps the present locks. Otherwise two transactions could ask for each other for ever.
		needs = appendMissing(needs, inventory.ScopesOf(s.devices.byQueue[queue])...)
		needs = appendMissing(needs, unchecked...)
	}
	session, _ := s.lookupSession(w.Session)
	if !f.Alive(session) { // it keeps its place, because a heartbeat may still renew its session
		s.scheduleRecheck(f, queue)
		return false
	}
	switch {
	case isLocked && isInOrder && len(unchecked) == 0:
		w.Devices = slices.Clone(w.Devices)
		for i, d := range choice {
			w.Devices[i].Scope = d.Scope
		}
		s.grantAllScopes(f, w)
		return true
	case !s.queues.newRequests[w.ID]:
		s.addFollowUp(needs)
		s.scheduleRecheck(f, queue) // the follow-up can be lost
		if isLocked && isInOrder {
			for _, d := range choice {
				s.deferDevice(d)
			}
		}
	default:
		s.missingLocks = append(s.missingLocks, needs...)
		if !isWholeQueue {
			s.missingQueues = append(s.missingQueues, queue)
		}
	}
	return false
}

// keepWaitingForDevices handles a waiter that lacks a device, and returns its new state. With its candidates
// locked, it parks a waiter whose devices are out of service, and refuses one whose devices are gone.
func (s *txState) keepWaitingForDevices(f lease.Facts, line *inventory.Line, w waitqueue.Waiter) waitqueue.Waiter {
	queue := w.Asks[0].Scope
	detail := inventory.DescribeShortage(w)
	if first, isFound := line.FindWaiterInWayOf(w); isFound {
		detail = inventory.NameJobAhead(detail, first)
	}
	s.queues.answers[w.ID] = []lease.Answer{{Code: lease.Busy, Detail: detail}}
	if !s.areCandidatesLocked(w) {
		return s.unparkAfterOutage(f, w)
	}
	if err := s.decider.Devices.CheckSatisfiable(s.currentInventory(), w); err != nil {
		s.refuseWaiter(f, w, lease.Answer{Code: lease.Rejected, Reason: lease.NeverFits, Detail: err.Error()})
		refused, _ := s.lookupWaiter(w.ID)
		return refused
	}
	if closed := s.checkDevicesOpen(f, w); closed != nil {
		s.queues.answers[w.ID] = []lease.Answer{*closed}
		return s.storeParking(w, w.ParkClosed(queue, closed.Reason, closed.Detail))
	}
	return s.storeParking(w, s.parkDuringOutage(f, w))
}

// offerToUnloadedWaiters requests a transaction with the whole queue, if this one has changed a device
// that no loaded waiter has taken.
func (s *txState) offerToUnloadedWaiters(f lease.Facts, queue scope.Scope, isLeft func(*inventory.Device) bool) {
	for _, d := range s.devices.byQueue[queue] {
		if s.hasScopeChanged(f, d.Scope) && isLeft(d) && s.mayHaveRoom(f, d) {
			s.addFollowUp([]scope.Scope{queue, d.Scope})
			s.deferDevice(d)
		}
	}
}

// deferDevice leaves a free device to a follow-up. Requests that name it wait for that, because they may be later.
func (s *txState) deferDevice(d *inventory.Device) {
	s.queues.dueNow[s.scopeID(d.Scope)] = true // the follow-up can be lost
	if s.firstWaiter(d.Scope) != nil {
		s.queues.deferredDevices[d.Scope] = true
	}
}

// namesDeferredDevice reports whether w names a device that deferDevice has left to the next transaction.
func (s *txState) namesDeferredDevice(w waitqueue.Waiter) bool {
	return slices.ContainsFunc(w.Asks, func(a waitqueue.Ask) bool { return w.Takes(a) && s.queues.deferredDevices[a.Scope] })
}

// deviceOffer lists the devices of a queue that may be free, the least recently used first. It begins
// with the free list, and skips the devices that this transaction knows to be taken. Then come the
// devices that have become free since the free list was updated.
type deviceOffer struct {
	queue   scope.Scope
	free    inventory.Offer
	freed   []*inventory.Device        // locked by this transaction and free, but not in the free list
	isTaken map[*inventory.Device]bool // has an entry for each device that this transaction has locked
	// searched has the results of the searches that ran to their end, because a long queue repeats its selectors.
	searched map[device.Selector][]*inventory.Device
}

// offerDevices looks only at the locked devices. The free list is read when a selector needs it. The offer
// is reused until a change is applied, because a batch can have many requests beside thousands of locks.
func (s *txState) offerDevices(f lease.Facts, queue scope.Scope) *deviceOffer {
	if last := s.devices.lastOffer; last != nil && last.queue == queue {
		return last
	}
	free := s.decider.Devices.Free
	o := &deviceOffer{
		queue:    queue,
		free:     free.Offer(queue),
		isTaken:  map[*inventory.Device]bool{},
		searched: map[device.Selector][]*inventory.Device{},
	}
	for _, d := range s.devices.byQueue[queue] {
		o.isTaken[d] = !s.mayHaveRoom(f, d)
		if !o.isTaken[d] && !free.Has(d) {
			o.freed = append(o.freed, d)
		}
	}
	s.devices.lastOffer = o
	return o
}

// listFitting yields the offered devices that match selector. It can be used as an inventory.Offer.
func (o *deviceOffer) listFitting(selector device.Selector) iter.Seq[*inventory.Device] {
	known, isKnown := o.searched[selector]
	if isKnown {
		return slices.Values(known)
	}
	return func(yield func(*inventory.Device) bool) {
		var found []*inventory.Device
		for _, offer := range []inventory.Offer{o.free, inventory.NewOffer(o.freed)} {
			for d := range offer(selector) {
				if o.isTaken[d] {
					continue
				}
				if !yield(d) {
					return
				}
				found = append(found, d)
			}
		}
		o.searched[selector] = found
	}
}

// fitsAnySelector reports whether an offered device matches a selector of w.
func (o *deviceOffer) fitsAnySelector(w waitqueue.Waiter) bool {
	for _, ask := range w.Devices {
		for range o.listFitting(ask.Wanted()) {
			return true
		}
	}
	return false
}

// lockedDevices has the locked queues of devices and the locked devices, each in the order of their names.
type lockedDevices struct {
	queues  []scope.Scope
	byQueue map[scope.Scope][]*inventory.Device

	lastOffer     *deviceOffer              // nil after a change
	lockedDemands map[inventory.Demand]bool // the results of isDemandLocked
	demands       []inventory.Demand        // of the commands so far
	lastLine      *inventory.Line           // of the last pass over a queue

	passedOn     []scope.Scope      // devices whose next lease is being granted without a reset
	surveyNeeded *SurveyNeededError // fails the transaction
}

func (s *txState) indexLockedDevices() {
	inv := s.currentInventory()
	for sc := range s.ids {
		if device.IsQueue(sc) {
			s.devices.queues = append(s.devices.queues, sc)
		} else if d := inv.Find(sc); d != nil {
			if s.devices.byQueue == nil {
				s.devices.byQueue = map[scope.Scope][]*inventory.Device{}
			}
			s.devices.byQueue[inv.QueueOf(d)] = append(s.devices.byQueue[inv.QueueOf(d)], d)
		}
	}
	slices.SortFunc(s.devices.queues, scope.Scope.Compare)
	for _, locked := range s.devices.byQueue {
		slices.SortFunc(locked, func(a, b *inventory.Device) int { return a.Scope.Compare(b.Scope) })
	}
}

func (s *txState) currentInventory() *inventory.Inventory { return s.decider.Devices.Free.Inventory() }

func (s *txState) isLocked(d *inventory.Device) bool {
	_, locked := s.ids[d.Scope]
	return locked
}

// mayHaveRoom reports whether some request might be granted a locked device. It is a quick test that
// saves asking Admit for each waiter.
func (s *txState) mayHaveRoom(f lease.Facts, d *inventory.Device) bool {
	c := s.settleScope(f, d.Scope, "")
	units := 0
	for _, l := range c.Leases {
		if f.Alive(c.Sessions[l.Session]) || l.IsKeep() { // the lease of a paused job ends for a request
			units += l.Units()
		}
	}
	hasRoom := c.Scope.State == lease.Open && units < s.policyOf(d.Scope).Slots()
	return hasRoom && !s.isDrainedOrFrozen(f, waitqueue.Ask{Scope: d.Scope}) && s.isSelectable(d)
}

// mayTakeDevice reports whether w would be granted d. For a device that is not locked it trusts the free list.
func (s *txState) mayTakeDevice(f lease.Facts, w waitqueue.Waiter, d *inventory.Device) bool {
	request := w.Request(waitqueue.Ask{Scope: d.Scope, Units: 1})
	if !s.decider.Devices.MayUse(w, d) {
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
	answer, ok := f.Admit(s.policyOf(d.Scope), s.settleScope(f, d.Scope, w.Session), request)
	s.scheduleRecheckIfPaused(f, w, answer)
	return ok
}

// observeDevices returns the state of the locked devices, for the free list.
func (s *txState) observeDevices(f lease.Facts) []inventory.Observation {
	var out []inventory.Observation
	for _, queue := range s.devices.queues {
		for _, d := range s.devices.byQueue[queue] {
			c := s.buildCase(Action{Scope: d.Scope})
			units := 0
			for _, l := range c.Leases {
				units += l.Units()
			}
			isOpenWithoutQueue := c.Scope.State == lease.Open && c.Scope.Queued == 0
			hasRoom := isOpenWithoutQueue && units < s.policyOf(d.Scope).Slots()
			free := hasRoom && !slices.ContainsFunc(c.Promises, f.IsInForce)
			out = append(out, inventory.Observation{Device: d, Free: free && s.isSelectable(d), Epoch: c.Scope.Epoch})
		}
	}
	return out
}

// checkDevicesHere returns the refusal of w if too few of its devices belong to this site.
func (s *txState) checkDevicesHere(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	var elsewhere *lease.Answer
	choice := inventory.Match(w.Devices, s.currentInventory().OfferPool(w.Asks[0].Scope), func(d *inventory.Device) bool {
		if !s.decider.Devices.MayUse(w, d) {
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
// its candidates must be locked.
func (s *txState) checkDevicesOpen(f lease.Facts, w waitqueue.Waiter) *lease.Answer {
	var closed *inventory.Device
	encloses := newEnclosureTest(w)
	choice := inventory.Match(w.Devices, s.currentInventory().OfferPool(w.Asks[0].Scope), func(d *inventory.Device) bool {
		if !s.decider.Devices.MayUse(w, d) || f.CheckOwnedHere(d.Scope) != nil || s.isFullOf(d, encloses) {
			return false
		}
		opens := s.opensWithoutOperator(f, waitqueue.Waiter{Asks: []waitqueue.Ask{{Scope: d.Scope}}})
		if !opens {
			closed = cmp.Or(closed, d)
		}
		return opens
	})
	if choice.IsComplete() || closed == nil {
		return nil
	}
	ask := waitqueue.Ask{Scope: closed.Scope, Units: 1}
	a, _ := f.Admit(s.policyOf(closed.Scope), s.settleScope(f, closed.Scope, w.Session), w.Request(ask))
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
func (s *txState) isFullOf(d *inventory.Device, fits func(lease.Lease) bool) bool {
	units := 0
	for _, l := range s.leasesOf(s.scopeID(d.Scope)) {
		if l.State == lease.Live && !l.IsKeep() && fits(l) {
			units += l.Units()
		}
	}
	return units >= s.policyOf(d.Scope).Slots()
}

func describeSelectors(w waitqueue.Waiter) string {
	return strings.Join(slices.Compact(w.Selectors()), " or with ")
}
