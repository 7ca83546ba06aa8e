package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// lockedDevices has the locked queues of devices and the locked devices, each in the order of their names.
type lockedDevices struct {
	queues  []scope.Scope
	byQueue map[scope.Scope][]*inventory.Device

	lockedDemands map[inventory.Demand]bool // the results of isDemandLocked
	demands       []inventory.Demand        // of the commands so far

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
	if !s.decider.Devices.MayUse(w, d) || f.Barred(d.Scope.String(), request.Finishing) != nil {
		return false
	}
	if !s.isLocked(d) {
		return true
	}
	if first := s.firstWaiter(d.Scope); first != nil && isEarlierKey(first.Key(), w.Key()) { // it asks for d by name
		return false
	}
	_, ok := f.Admit(s.policyOf(d.Scope), s.settleScope(f, d.Scope, w.Session), request)
	return ok
}

// observeDevices returns the state of the locked devices, for the free list.
func (s *txState) observeDevices(f lease.Facts) []inventory.Observation {
	isActive := func(r reservation.Reservation) bool { return r.IsActiveAt(f.Now) }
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
			free := hasRoom && !slices.ContainsFunc(c.Promises, isActive)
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
		refused := f.Elsewhere(d.Scope)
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
		if !s.decider.Devices.MayUse(w, d) || f.Elsewhere(d.Scope) != nil || s.isFullOf(d, encloses) {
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
		Code: lease.Rejected, Reason: a.Reason,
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
