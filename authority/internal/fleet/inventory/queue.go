package inventory

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// Line decides which free devices are set aside, in one pass over the waiters of a queue. Devices are set aside
// only for a waiter that can start next: it is first in line for each device that it lacks. The first waiter
// that is not parked always is, so none starves (DESIGN 3, Devices).
type Line struct {
	inventory *Inventory
	rules     Rules
	mayExpect ExpectFunc
	now       time.Time

	// waiting has all waiters of the pass, also those that were not added yet.
	waiting []waitqueue.Waiter

	setAside map[*Device]*keeper
	// keepers are the waiters in setAside, in queue order.
	keepers []*keeper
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
	key    claimKey
}

func newClaim(w waitqueue.Waiter, wanted device.Selector) claim {
	return claim{waiter: w, key: newClaimKey(w, wanted)}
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
func NewLine(inv *Inventory, rules Rules, now time.Time, waiting []waitqueue.Waiter, mayExpect ExpectFunc) *Line {
	return &Line{
		inventory: inv,
		rules:     rules,
		mayExpect: mayExpect,
		now:       now,
		waiting:   waiting,
		setAside:  map[*Device]*keeper{},
		hasClaim:  map[claimKey]bool{},
		claimed:   map[*Device]bool{},
	}
}

// MayTake reports whether the waiters so far leave a free device to w. A nested request may take any,
// because they may wait for what its operation holds.
func (l *Line) MayTake(w waitqueue.Waiter, d *Device) bool {
	first, isSetAside := l.setAside[d]
	if !isSetAside || w.Nested {
		return true
	}
	return l.mayPass(w, first)
}

// SetAsideFor returns the waiter for which d is set aside. A nil Line sets nothing aside.
func (l *Line) SetAsideFor(d *Device) (waitqueue.Waiter, bool) {
	if l == nil || l.setAside[d] == nil {
		return waitqueue.Waiter{}, false
	}
	return l.setAside[d].Waiter, true
}

// Add appends a waiter that is not parked, and lacks a device. free is what Match has found for it among
// the free devices that it may take. Add the waiters in queue order.
func (l *Line) Add(w waitqueue.Waiter, free Choice) {
	lacking := free.listLacking(w.Devices)
	if l.canStartNext(w, free, lacking) {
		l.setAsideDevices(w, free, lacking)
	}
	for _, wanted := range lacking {
		c := newClaim(w, wanted)
		if !l.hasClaim[c.key] {
			l.hasClaim[c.key] = true
			l.claims = append(l.claims, c)
		}
	}
}

func (l *Line) setAsideDevices(w waitqueue.Waiter, free Choice, lacking []device.Selector) {
	k := &keeper{Waiter: w}
	for _, wanted := range lacking {
		k.lacking = append(k.lacking, newClaim(w, wanted))
	}
	k.waitsForWaiter = l.lacksDeviceOfWaiter(k)
	for _, d := range free {
		if d != nil && l.setAside[d] == nil {
			l.setAside[d] = k
			k.kept = append(k.kept, d)
		}
	}
	for _, earlier := range l.keepers { // they may wait for w now
		earlier.awaited = nil
	}
	l.keepers = append(l.keepers, k)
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
	choice := Match(w.Devices, l.inventory.OfferPool(w.ScopeRequests[0].Scope), func(d *Device) bool {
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
	l.claimed[d] = l.claimed[d] || l.isCovered(d, l.claims)
	return l.claimed[d]
}

// isCovered is false for nil, which stands for a device that the inventory no longer has.
func (l *Line) isCovered(d *Device, claims []claim) bool {
	return d != nil && slices.ContainsFunc(claims, func(c claim) bool { return c.key.wanted.Matches(d.Labels) && l.rules.MayUse(c.waiter, d) })
}

// listLacking returns the selectors for which one more device would enlarge a maximum matching. These are
// the selectors without a device, and those whose device a lacking selector could take over.
func (c Choice) listLacking(asks []waitqueue.DeviceRequest) []device.Selector {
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
