package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// inventory.Line decides which devices are set aside. This file tells it what a transaction knows.

// maxResetDelay is how long a device may wait for its reset to begin. After that it counts as out of service,
// because a transaction cannot see whether the nodes with its hook are alive.
const maxResetDelay = 30 * time.Second

// newDeviceLine expects the best of a device that is not locked. So a transaction may set too much aside, until
// the next recheck, but it never denies the first waiter its devices.
func (s *txDevices) newDeviceLine(f lease.Facts, waiting []waitqueue.Waiter) *inventory.Line {
	return inventory.NewLine(s.inventory, s.known.Rules, f.Now, waiting, func(w waitqueue.Waiter, d *inventory.Device) bool {
		if !s.isLocked(d) {
			return true
		}
		return s.isInService(f, d) && !s.isNamedByEarlierRequest(w, d)
	})
}

// passedWaiter is a waiter for several devices that keeps its place while later requests are served.
type passedWaiter struct {
	waiter waitqueue.Waiter
	free   inventory.Choice // what the offer has for it
}

// listUncheckedDevices returns the devices that must be locked before choice goes to a request behind passed.
// The free list may be outdated. If it lists a held device, a waiter keeps that one and loses a free one. If
// it lacks a free device, a waiter seems to wait for it, and later ones seem not to be first in line.
func (s *txDevices) listUncheckedDevices(passed []passedWaiter, choice inventory.Choice) []scope.Scope {
	last := -1 // the last waiter that could use a chosen device
	for i, p := range passed {
		if slices.ContainsFunc(choice, func(d *inventory.Device) bool { return s.known.CouldServe(d, p.waiter) }) {
			last = i
		}
	}
	var unchecked []scope.Scope
	for i, p := range passed[:last+1] {
		for _, d := range p.free {
			if d != nil && !s.isLocked(d) {
				unchecked = append(unchecked, d.Scope)
			}
		}
		if i < last {
			unchecked = append(unchecked, s.listDoubtfulCandidates(p)...)
		}
	}
	return unchecked
}

// listDoubtfulCandidates returns the devices that p seems to lack, unless they are locked. There is no doubt
// if it lacks only one kind, because it would not wait otherwise.
func (s *txDevices) listDoubtfulCandidates(p passedWaiter) []scope.Scope {
	lacking := p.waiter
	lacking.Devices = nil
	for i, d := range p.free {
		if d == nil {
			lacking.Devices = append(lacking.Devices, p.waiter.Devices[i])
		}
	}
	demands := s.inventory.ListDemands(lacking)
	if len(demands) < 2 {
		return nil
	}
	return s.inventory.ListCandidateScopes(slices.DeleteFunc(demands, s.isDemandLocked))
}

func (s *txDevices) isNamedByEarlierRequest(w waitqueue.Waiter, d *inventory.Device) bool {
	first := s.tx.firstWaiter(d.Scope)
	return first != nil && isEarlierKey(first.Key(), w.Key())
}

// isInService reports whether a locked device needs at most a release and a routine reset to become free.
func (s *txDevices) isInService(f lease.Facts, d *inventory.Device) bool {
	return !s.isClosedUntilOperator(f, d) && s.findOutage(f, d) == nil
}

func (s *txDevices) isClosedUntilOperator(f lease.Facts, d *inventory.Device) bool {
	return f.CheckOwnedHere(d.Scope) != nil || s.tx.needsOperatorToOpen(f, waitqueue.ScopeRequest{Scope: d.Scope})
}

// findOutage says why a locked device is out of service for a time that no operator has to end, or returns nil.
func (s *txDevices) findOutage(f lease.Facts, d *inventory.Device) *lease.Answer {
	policy := s.tx.policyOf(d.Scope)
	id := s.tx.scopeID(d.Scope)
	c := lease.Case{Scope: s.tx.scopeRecord(d.Scope), Leases: s.tx.leasesOf(id), Unsettled: s.tx.remnantsOf(id).unsettled}
	if why := describeLongBlock(f, policy, c); why != "" {
		return &lease.Answer{Reason: lease.ScopeCleaning, Detail: why}
	}
	reservations := s.tx.reservationsOf(Action{Scope: d.Scope})
	at := slices.IndexFunc(reservations, f.IsInForce)
	if at >= 0 && policy.Slots() == 1 {
		return &lease.Answer{Reason: lease.ScopeReserved, Detail: reservations[at].String()}
	}
	return nil
}

// describeLongBlock says why a device is blocked for more than a routine reset, or returns "".
func describeLongBlock(f lease.Facts, p lease.Policy, c lease.Case) string {
	if c.Scope.State != lease.Blocked {
		return ""
	}
	if p.OnUncleanEnd != lease.CleanAfter {
		return c.Scope.Reason
	}
	if lease.CountFailedResets(c.Unsettled) > 0 {
		return "its reset has failed, and is retried"
	}
	if slices.ContainsFunc(c.Unsettled, lease.Lease.HasLostHost) {
		return "its host was down"
	}
	due := findResetDeadline(c.Unsettled)
	isLate := !f.Now.Before(due)
	if len(c.Leases) > 0 { // a reset that has begun late stays late, until the device opens
		isLate = !c.Leases[0].AcquiredAt.Before(due)
	}
	if isLate && !due.IsZero() {
		return "no node has begun its reset in time"
	}
	return ""
}

// findResetDeadline returns when the reset after these leases should have begun, or the zero time without any.
func findResetDeadline(unsettled []lease.Lease) time.Time {
	if len(unsettled) == 0 {
		return time.Time{}
	}
	last := slices.MaxFunc(unsettled, func(a, b lease.Lease) int { return a.EndedAt.Compare(b.EndedAt) })
	return last.EndedAt.Add(maxResetDelay)
}

// mayNeedOutages reports whether a transaction has a blocked device and a waiter for several devices.
func (d Devices) mayNeedOutages(loaded store.Loaded) bool {
	hasWaiter := false
	for _, w := range loaded.Waiters {
		hasWaiter = hasWaiter || w.AsksForSeveralDevices()
	}
	if !hasWaiter {
		return false
	}
	for _, rec := range loaded.Scopes {
		if rec.State == lease.Blocked && d.Free.Inventory().Find(rec.Scope) != nil {
			return true
		}
	}
	return false
}

// parkDuringOutage parks a waiter for several devices if too few of them are in service. Its job waits on.
// The stored waiter tells the transactions that lock none of these devices that it cannot start next. All
// of its candidates must be locked. It returns w unparked if there is no outage.
func (s *txDevices) parkDuringOutage(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	if !w.AsksForSeveralDevices() || s.tx.queues.newRequests[w.ID] { // a new request that is parked would be refused
		return w.Unpark()
	}
	queue := w.ScopeRequests[0].Scope
	var missing *inventory.Device
	choice := inventory.Match(w.Devices, s.inventory.OfferPool(queue), func(d *inventory.Device) bool {
		if !s.known.MayUse(w, d) || s.isClosedUntilOperator(f, d) {
			return false
		}
		if s.findOutage(f, d) != nil {
			missing = cmp.Or(missing, d)
			return false
		}
		return true
	})
	if choice.IsComplete() || missing == nil {
		return w.Unpark()
	}
	outage := s.findOutage(f, missing)
	detail := fmt.Sprintf("too few devices with %s are in service; %s: %s", describeSelectors(w), missing.Scope, outage.Detail)
	return w.ParkClosed(queue, outage.Reason, detail)
}

// unparkAfterOutage unparks w if this transaction ends the long block of one of its devices. Until the next
// recheck a later request would get that device, so w could starve behind a reset that often fails.
func (s *txDevices) unparkAfterOutage(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	if w.ParkedFor != lease.ScopeCleaning {
		return w
	}
	for _, d := range s.byQueue[w.ScopeRequests[0].Scope] {
		id := s.tx.scopeID(d.Scope)
		before := lease.Case{Scope: s.tx.loaded.Scopes[id], Leases: s.tx.loaded.Leases[id], Unsettled: s.tx.loaded.Unsettled[id]}
		wasOut := describeLongBlock(f, s.tx.policyOf(d.Scope), before) != ""
		if wasOut && s.tx.scopeRecord(d.Scope).State == lease.Open && s.known.CouldServe(d, w) {
			return s.tx.storeParking(w, w.Unpark())
		}
	}
	return w
}

// scheduleSetAsideRechecks covers the changes of a device that can cost a waiter for several devices its turn.
// What was set aside for that waiter then goes to later ones, and only a recheck finds them.
func (s *txDevices) scheduleSetAsideRechecks(f lease.Facts, queue scope.Scope, waiting []waitqueue.Waiter) {
	var collecting []waitqueue.Waiter
	for _, w := range waiting {
		if w.AsksForSeveralDevices() && w.Parked == "" {
			collecting = append(collecting, w)
		}
		_, wasStored := s.tx.loaded.Waiters[w.ID]
		if w.AsksForSeveralDevices() && !wasStored { // this transaction may lack the leases that show an outage
			s.scheduleRecheck(f, queue)
		}
	}
	isWhole := s.isWholeQueueLoaded(queue)
	if len(collecting) == 0 && isWhole {
		return
	}
	hasRivals := len(collecting) > 1 || !isWhole
	for _, d := range s.byQueue[queue] {
		awaitsReset := len(s.tx.remnantsOf(s.tx.scopeID(d.Scope)).unsettled) > 0
		if !awaitsReset && !s.tx.hasScopeChanged(f, d.Scope) {
			continue
		}
		isWanted := slices.ContainsFunc(collecting, d.FitsAnySelector)
		if isWanted && s.hasNewClaimant(d, hasRivals) {
			s.scheduleRecheck(f, queue)
		}
		if isWanted || !isWhole { // a waiter that is not loaded may want it
			s.scheduleOutageRecheck(f, queue, d)
		}
	}
}

// hasNewClaimant reports whether this transaction has put a request in line for d, perhaps ahead of a waiter that
// keeps other devices. That is a request by name, or a rival of that waiter which lacks d after its grant.
func (s *txDevices) hasNewClaimant(d *inventory.Device, hasRivals bool) bool {
	id := s.tx.scopeID(d.Scope)
	wasNamed := s.tx.scopeRecord(d.Scope).Queued > s.tx.loaded.Scopes[id].Queued
	wasGranted := len(s.tx.leasesOf(id)) > len(s.tx.loaded.Leases[id])
	return wasNamed || (wasGranted && hasRivals)
}

// scheduleOutageRecheck covers an outage of d that has just begun, or that begins when its reset is late.
func (s *txDevices) scheduleOutageRecheck(f lease.Facts, queue scope.Scope, d *inventory.Device) {
	if s.tx.hasScopeChanged(f, d.Scope) && s.findOutage(f, d) != nil {
		s.scheduleRecheck(f, queue)
	}
	due := findResetDeadline(s.tx.remnantsOf(s.tx.scopeID(d.Scope)).unsettled)
	if due.After(f.Now) {
		s.tx.scheduleQueueCheck(queue, due)
	}
}
