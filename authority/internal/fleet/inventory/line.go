package inventory

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Line decides which free devices are set aside, in one pass over the waiters of a queue. Devices are set aside
// only for a waiter that can start next: it is first in line for each device that it lacks. The first waiter
// that is not parked always is, so none starves (DESIGN 3, Devices).
type Line struct {
	inventory *Inventory
	rules     Rules
	mayExpect ExpectFunc

	// waiting has all waiters of the pass, also those that were not added yet.
	waiting []waitqueue.Waiter

	setAside map[*Device]waitqueue.Waiter
	// waitsForWaiter says for the id of each waiter in setAside whether it lacks a device of a waiting process.
	waitsForWaiter map[string]bool
	// claims are what the waiters so far lack. Equal ones appear once.
	claims   []claim
	hasClaim map[claimKey]bool
	// claimed caches the devices that were found to match a claim.
	claimed map[*Device]bool
}

// ExpectFunc reports whether a device that is not free is in service, and no request by name gets it before w.
type ExpectFunc func(w waitqueue.Waiter, d *Device) bool

// claim is a selector for which a waiter lacks a device.
type claim struct {
	waiter waitqueue.Waiter
	wanted device.Selector
}

// claimKey has all that decides which devices a claim covers.
type claimKey struct {
	wanted     device.Selector
	node       string
	isConfined bool
	sessionTTL time.Duration
}

func newClaimKey(w waitqueue.Waiter, wanted device.Selector) claimKey {
	return claimKey{wanted: wanted, node: w.Node, isConfined: w.Confined, sessionTTL: w.SessionTTL}
}

// NewLine returns an empty line, for a pass over waiting.
func NewLine(inv *Inventory, rules Rules, waiting []waitqueue.Waiter, mayExpect ExpectFunc) *Line {
	return &Line{
		inventory:      inv,
		rules:          rules,
		mayExpect:      mayExpect,
		waiting:        waiting,
		setAside:       map[*Device]waitqueue.Waiter{},
		waitsForWaiter: map[string]bool{},
		hasClaim:       map[claimKey]bool{},
		claimed:        map[*Device]bool{},
	}
}

// MayTake reports whether the waiters so far leave a free device to w. A nested request may take any,
// because they may wait for what its operation holds. A process that holds a device may take one from a waiter that
// waits for this process, or for another one that waits in turn.
func (l *Line) MayTake(w waitqueue.Waiter, d *Device) bool {
	first, isSetAside := l.setAside[d]
	if !isSetAside || w.Nested {
		return true
	}
	return len(w.HeldDevices) > 0 && l.waitsForWaiter[first.ID]
}

// SetAsideFor returns the waiter for which d is set aside. A nil Line sets nothing aside.
func (l *Line) SetAsideFor(d *Device) (waitqueue.Waiter, bool) {
	if l == nil {
		return waitqueue.Waiter{}, false
	}
	w, isSetAside := l.setAside[d]
	return w, isSetAside
}

// Add appends a waiter that is not parked, and lacks a device. free is what Match has found for it among
// the free devices that it may take. Add the waiters in queue order.
func (l *Line) Add(w waitqueue.Waiter, free Choice) {
	lacking := free.listLacking(w.Devices)
	if l.canStartNext(w, free, lacking) {
		l.waitsForWaiter[w.ID] = l.lacksDeviceOfWaiter(w, lacking)
		for _, d := range free {
			_, isSetAside := l.setAside[d]
			if d != nil && !isSetAside {
				l.setAside[d] = w
			}
		}
	}
	for _, wanted := range lacking {
		key := newClaimKey(w, wanted)
		if !l.hasClaim[key] {
			l.hasClaim[key] = true
			l.claims = append(l.claims, claim{waiter: w, wanted: wanted})
		}
	}
}

// lacksDeviceOfWaiter reports whether the process of another waiter holds a device that w waits for.
func (l *Line) lacksDeviceOfWaiter(w waitqueue.Waiter, lacking []device.Selector) bool {
	isLacking := func(held scope.Scope) bool {
		d := l.inventory.Find(held)
		matches := func(wanted device.Selector) bool { return wanted.Matches(d.Labels) }
		return d != nil && slices.ContainsFunc(lacking, matches) && l.rules.MayUse(w, d)
	}
	return slices.ContainsFunc(l.waiting, func(other waitqueue.Waiter) bool {
		return other.ID != w.ID && slices.ContainsFunc(other.HeldDevices, isLacking)
	})
}

// canStartNext reports whether devices for which w is first in line complete its free ones. It searches
// nothing for a waiter that has no free device.
func (l *Line) canStartNext(w waitqueue.Waiter, free Choice, lacking []device.Selector) bool {
	if !slices.ContainsFunc(free, func(d *Device) bool { return d != nil }) {
		return false
	}
	isNewClaim := func(wanted device.Selector) bool { return !l.hasClaim[newClaimKey(w, wanted)] }
	mayBeAwaited := w.Nested || len(w.HeldDevices) > 0
	if !mayBeAwaited && !slices.ContainsFunc(lacking, isNewClaim) { // it is behind its like, which saves the search
		return false
	}
	choice := Match(w.Devices, l.inventory.OfferPool(w.Asks[0].Scope), func(d *Device) bool {
		if slices.Contains(free, d) {
			return true
		}
		if !l.MayTake(w, d) || !l.rules.MayUse(w, d) {
			return false
		}
		isFirst := mayBeAwaited || !l.isClaimed(d)
		return isFirst && l.mayExpect(w, d)
	})
	return choice.IsComplete()
}

// isClaimed reports whether one of the waiters so far waits for d.
func (l *Line) isClaimed(d *Device) bool {
	if l.claimed[d] {
		return true
	}
	for _, c := range l.claims {
		if c.wanted.Matches(d.Labels) && l.rules.MayUse(c.waiter, d) {
			l.claimed[d] = true
			return true
		}
	}
	return false
}

// listLacking returns the selectors for which one more device would enlarge a maximum matching. These are
// the selectors without a device, and those whose device a lacking selector could take over.
func (c Choice) listLacking(asks []waitqueue.DeviceAsk) []device.Selector {
	var lacking []device.Selector
	for i, d := range c {
		if d == nil {
			lacking = append(lacking, asks[i].Wanted())
		}
	}
	for next := 0; next < len(lacking); next++ {
		for i, d := range c {
			canGiveUp := d != nil && lacking[next].Matches(d.Labels)
			if canGiveUp && !slices.Contains(lacking, asks[i].Wanted()) {
				lacking = append(lacking, asks[i].Wanted())
			}
		}
	}
	return lacking
}
