package inventory

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// This file decides whether a process that holds a device may take one that is set aside (DESIGN 3, Devices).
//
// It must be able to, if the waiter waits for what it holds: the two would wait for each other. But a device that it
// has taken in this way gives it no further right, or its threads could pass for ever. That leaves some deadlocks,
// such as that of a program which holds only a taken device while it asks for the next. Only time tells it from
// threads, which release their devices by themselves. So a stall ends with one more pass. Each stall is much longer
// than the last, so that few passes can follow each other.

const (
	firstStall  = time.Minute
	stallGrowth = 8
	// maxStalls keeps the longest stall above any wait, and far from an overflow.
	maxStalls = 6
)

// FindEndOfStall returns when one more request may pass w. It is zero without a stall.
func FindEndOfStall(w waitqueue.Waiter) time.Time {
	if w.Passes.StalledAt.IsZero() {
		return time.Time{}
	}
	stall := firstStall
	for range min(w.Passes.Stalls, maxStalls) {
		stall *= stallGrowth
	}
	return w.Passes.StalledAt.Add(stall)
}

// keeper is a waiter for which devices are set aside.
type keeper struct {
	waitqueue.Waiter
	lacking []claim
	kept    []*Device
	// awaited caches listAwaited. It is nil until that is called.
	awaited []claim
	// waitsForWaiter says that it lacks a device of a process that waits too. Only then can it be in a cycle.
	waitsForWaiter bool
}

// mayPass reports whether the process of w may take a device that is set aside for k.
func (l *Line) mayPass(w waitqueue.Waiter, k *keeper) bool {
	if !mayBeInCycle(w, k) {
		return false
	}
	end := FindEndOfStall(k.Waiter)
	isStallOver := !end.IsZero() && !l.now.Before(end)
	return isStallOver || l.isAwaited(w, k)
}

// mayBeInCycle is true for each deadlock of w and k, also if the cycle leads through a request by name.
func mayBeInCycle(w waitqueue.Waiter, k *keeper) bool {
	return len(w.HeldDevices) > 0 && k.waitsForWaiter
}

// lacksDeviceOfWaiter reports whether the process of another waiter holds a device that k lacks.
func (l *Line) lacksDeviceOfWaiter(k *keeper) bool {
	isLacking := func(held scope.Scope) bool { return l.isCovered(l.inventory.Find(held), k.lacking) }
	return slices.ContainsFunc(l.waiting, func(other waitqueue.Waiter) bool {
		return other.ID != k.ID && slices.ContainsFunc(other.HeldDevices, isLacking)
	})
}

// isAwaited reports whether k waits for a device of the process of w, directly or through other waiters.
func (l *Line) isAwaited(w waitqueue.Waiter, k *keeper) bool {
	return l.holdsAny(w, l.listAwaited(k), k)
}

// holdsAny reports whether the process of w holds a device that one of the claims covers, and that was not taken from k.
func (l *Line) holdsAny(w waitqueue.Waiter, claims []claim, k *keeper) bool {
	return slices.ContainsFunc(w.HeldDevices, func(held scope.Scope) bool {
		d := l.inventory.Find(held)
		isStillHeld := l.setAside[d] == nil // another thread may have released it since the request
		wasTaken := slices.Contains(k.Passes.Taken, held)
		return isStillHeld && !wasTaken && l.isCovered(d, claims)
	})
}

// listAwaited returns what k lacks, and what the waiters lack that hold or keep one of those devices.
func (l *Line) listAwaited(k *keeper) []claim {
	if k.awaited != nil {
		return k.awaited
	}
	claims := slices.Clone(k.lacking)
	isFollowed := map[string]bool{k.ID: true}
	for followed := 0; followed < len(claims); {
		latest := claims[followed:]
		followed = len(claims)
		for _, other := range l.keepers {
			isCovered := func(d *Device) bool { return l.isCovered(d, latest) }
			if !isFollowed[other.ID] && slices.ContainsFunc(other.kept, isCovered) {
				isFollowed[other.ID] = true
				claims = appendNewClaims(claims, other.lacking)
			}
		}
		for _, other := range l.waiting {
			if !isFollowed[other.ID] && l.holdsAny(other, latest, k) {
				isFollowed[other.ID] = true
				claims = appendNewClaims(claims, listClaims(other))
			}
		}
	}
	k.awaited = claims
	return claims
}

// listClaims returns all that w asks for, because what it lacks is known only when its turn has come.
func listClaims(w waitqueue.Waiter) []claim {
	var claims []claim
	for _, ask := range w.Devices {
		claims = append(claims, newClaim(w, ask.Wanted()))
	}
	return claims
}

func appendNewClaims(claims, more []claim) []claim {
	for _, c := range more {
		if !slices.ContainsFunc(claims, func(known claim) bool { return known.key == c.key }) {
			claims = append(claims, c)
		}
	}
	return claims
}

// ListStalled returns the ids of the waiters whose devices w could use and may not take, although they may wait for
// its process.
func (l *Line) ListStalled(w waitqueue.Waiter) []string {
	if len(w.HeldDevices) == 0 {
		return nil
	}
	var ids []string
	for _, k := range l.listKeepersInWayOf(w) {
		if mayBeInCycle(w, k) {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// FindWaiterInWayOf returns the first waiter whose devices w could use, and may not take.
func (l *Line) FindWaiterInWayOf(w waitqueue.Waiter) (waitqueue.Waiter, bool) {
	keepers := l.listKeepersInWayOf(w)
	if len(keepers) == 0 {
		return waitqueue.Waiter{}, false
	}
	return keepers[0].Waiter, true
}

func (l *Line) listKeepersInWayOf(w waitqueue.Waiter) []*keeper {
	isWithheld := func(d *Device) bool { return l.rules.CouldServe(d, w) && !l.MayTake(w, d) }
	var found []*keeper
	for _, k := range l.keepers {
		if slices.ContainsFunc(k.kept, isWithheld) {
			found = append(found, k)
		}
	}
	return found
}

// RecordGrant returns the passes of a waiter after w was granted d. It reports false if they are as before.
func (l *Line) RecordGrant(waiter, w waitqueue.Waiter, d *Device) (waitqueue.PassRecord, bool) {
	p := waiter.Passes
	k := l.setAside[d]
	isTaken := k != nil && k.ID == waiter.ID
	needsStall := isTaken && !w.Nested && !l.isAwaited(w, k)
	endsStall := needsStall && !p.StalledAt.IsZero()
	if isTaken == slices.Contains(p.Taken, d.Scope) && !endsStall {
		return p, false
	}
	p.Taken = slices.DeleteFunc(slices.Clone(p.Taken), func(s scope.Scope) bool {
		hasOutlastedStall := endsStall && slices.Contains(w.HeldDevices, s) // it counts as that of a session from now on
		return s == d.Scope || hasOutlastedStall
	})
	if isTaken {
		p.Taken = append(p.Taken, d.Scope)
	}
	if endsStall {
		p.StalledAt = time.Time{}
		p.Stalls++
	}
	return p, true
}
