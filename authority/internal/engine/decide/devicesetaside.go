package decide

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// inventory.Line decides which devices are set aside. This file tells it what a transaction knows.

// newDeviceLine expects the best of a device that is not locked. So a transaction may set too much aside, until
// the next recheck, but it never denies the first waiter its devices.
func (s *txState) newDeviceLine(f lease.Facts) *inventory.Line {
	return inventory.NewLine(s.currentInventory(), s.decider.Devices.Rules, func(w waitqueue.Waiter, d *inventory.Device) bool {
		if !s.isLocked(d) {
			return true
		}
		return s.isInService(f, d) && !s.isNamedByEarlierRequest(w, d)
	})
}

func (s *txState) isNamedByEarlierRequest(w waitqueue.Waiter, d *inventory.Device) bool {
	first := s.firstWaiter(d.Scope)
	return first != nil && isEarlierKey(first.Key(), w.Key())
}

// isInService reports whether a locked device needs at most a release and a routine reset to become free.
func (s *txState) isInService(f lease.Facts, d *inventory.Device) bool {
	if f.Elsewhere(d.Scope) != nil || s.needsOperatorToOpen(f, waitqueue.Ask{Scope: d.Scope}) {
		return false
	}
	return s.findOutage(f, d) == nil
}

// findOutage says why a locked device is out of service for a time that nobody has to end, or returns nil.
// Only a recheck and the report of a reset load the leases that show a failed reset.
func (s *txState) findOutage(f lease.Facts, d *inventory.Device) *lease.Answer {
	isBlocked := s.scopeRecord(d.Scope).State == lease.Blocked
	if isBlocked && lease.CountFailedResets(s.remnantsOf(s.scopeID(d.Scope)).unsettled) > 0 {
		return &lease.Answer{Reason: lease.ScopeCleaning, Detail: "its reset has failed, and is retried"}
	}
	reservations := s.reservationsOf(Action{Scope: d.Scope})
	at := slices.IndexFunc(reservations, f.IsInForce)
	if at >= 0 && s.policyOf(d.Scope).Slots() == 1 {
		return &lease.Answer{Reason: lease.ScopeReserved, Detail: reservations[at].String()}
	}
	return nil
}

// parkDuringOutage parks a waiter for several devices if too few of them are in service. Its job waits on.
// The stored waiter tells the transactions that lock none of these devices that it cannot start next. All
// of its candidates must be locked. It returns w unparked if there is no outage.
func (s *txState) parkDuringOutage(f lease.Facts, w waitqueue.Waiter) waitqueue.Waiter {
	if len(w.Devices) == 1 || s.queues.newRequests[w.ID] { // a new request that is parked would be refused
		return w.Unpark()
	}
	queue := w.Asks[0].Scope
	var missing *inventory.Device
	choice := inventory.Match(w.Devices, s.currentInventory().OfferPool(queue), func(d *inventory.Device) bool {
		if !s.decider.Devices.MayUse(w, d) {
			return false
		}
		mayStillFail := w.ParkedFor == lease.ScopeCleaning && s.scopeRecord(d.Scope).State == lease.Blocked
		if mayStillFail || s.findOutage(f, d) != nil {
			missing = cmp.Or(missing, d)
			return false
		}
		return s.isInService(f, d)
	})
	if choice.IsComplete() || missing == nil {
		return w.Unpark()
	}
	outage := s.findOutage(f, missing)
	if outage == nil { // it stays parked until the device opens
		return w
	}
	detail := fmt.Sprintf("too few devices with %s are in service; %s: %s", describeSelectors(w), missing.Scope, outage.Detail)
	return w.ParkClosed(queue, outage.Reason, detail)
}

// mayHaveEndedSetAside reports whether a change of a device may have cost a waiter its turn. The devices that
// were set aside for it then go to later waiters, and only a recheck finds them.
func (s *txState) mayHaveEndedSetAside(f lease.Facts, queue scope.Scope, waiting []waitqueue.Waiter) bool {
	several := slices.DeleteFunc(slices.Clone(waiting), func(w waitqueue.Waiter) bool {
		return len(w.Devices) < 2 || w.Parked != ""
	})
	isWhole := s.isWholeQueueLoaded(queue)
	if len(several) == 0 && isWhole {
		return false
	}
	for _, d := range s.devices.byQueue[queue] {
		if !s.hasScopeChanged(f, d.Scope) {
			continue
		}
		id := s.scopeID(d.Scope)
		isWanted := slices.ContainsFunc(several, d.FitsAnySelector)
		wasTaken := len(s.leasesOf(id)) > len(s.loaded.Leases[id])
		wasNamed := s.scopeRecord(d.Scope).Queued > s.loaded.Scopes[id].Queued
		hasOtherWaiters := len(several) > 1 || !isWhole
		switch {
		case isWanted && wasTaken && hasOtherWaiters: // a waiter that lacks it now is in line before the others
			return true
		case isWanted && wasNamed:
			return true
		case (isWanted || !isWhole) && s.findOutage(f, d) != nil:
			return true
		}
	}
	return false
}
