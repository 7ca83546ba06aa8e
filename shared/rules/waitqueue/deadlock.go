package waitqueue

import (
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Party returns the name under which w is part of a deadlock cycle. It is the name of
// w's operation, or w's own name if it has no operation.
func (w Waiter) Party() string {
	if w.Lineage != "" {
		return w.Lineage
	}
	return w.Holder.String() + " (" + w.ID + ")"
}

// partyAndAncestors are the party of w and those that it is a part of.
func (w Waiter) partyAndAncestors() []string {
	if w.Lineage != "" {
		return lease.Wholes(w.Lineage)
	}
	return []string{w.Party()}
}

// In reports whether w is a request of a party of a deadlock cycle, or of a part of one.
func (w Waiter) In(cycle []string) bool {
	return slices.ContainsFunc(w.partyAndAncestors(), func(party string) bool { return slices.Contains(cycle, party) })
}

// AsksForSeveral reports whether w asks for several scopes or several units. Such a waiter can
// be blocked by a holder that does not also block the waiters behind it.
func (w Waiter) AsksForSeveral() bool {
	return len(w.ScopeRequests) > 1 || slices.ContainsFunc(w.ScopeRequests, func(a ScopeRequest) bool { return a.Units > 1 })
}

// BlockingDeviceFunc returns a taken device without which w cannot be granted, or the zero scope.
type BlockingDeviceFunc func(w Waiter, isTaken func(scope.Scope) bool) scope.Scope

// FindDeadlock returns a deadlock cycle, or nil. A cycle is the names of parties that wait for each other for
// ever: each waits for the next, and the last for the first. units returns the capacity of a scope.
// If the parameter `of` names a party, it returns the cycle that this party is in or waits for, and nil if it will
// get its turn.
//
// A request that can be granted is assumed to end. An operation is assumed to release what it
// holds when neither it nor one of its parts waits. The parties that are left are stuck. An
// operation that waits for what it holds itself is a cycle of one.
//
// A parked waiter blocks nobody. It waits for nobody either, unless a keep has parked it.
//
// A waiter whose operation holds nothing can be left out, unless it [Waiter.AsksForSeveral], or
// it is the first ordinary one before a shared waiter.
//
// If blockingDevice is nil, a request for any device waits for nobody.
func FindDeadlock(
	waiters []Waiter, held []lease.Lease, units func(scope.Scope) int, blockingDevice BlockingDeviceFunc, of string,
) []string {
	g := newWaitGraph(waiters, held, units)
	g.blockingDevice = blockingDevice
	for again := true; again; {
		again = g.removeUnblockedWaiters()
	}
	for _, w := range g.waiters {
		name := w.Party()
		isAskedFor := of == "" || of == name
		if g.remaining[name] > 0 && isAskedFor {
			return g.findCycleFrom(name)
		}
	}
	return nil
}

// waitGraph records who waits for whom. Waiters that can proceed are removed from it.
type waitGraph struct {
	units     func(scope.Scope) int
	waiters   []Waiter // in queue order
	removed   []bool
	queues    map[scope.Scope][]int         // indexes into waiters
	remaining map[string]int                // how many waiters a party and its parts still have
	holds     []lease.Lease                 // the leases that those parties hold
	held      map[scope.Scope]int           // how many units the remaining parties hold
	byScope   map[scope.Scope][]lease.Lease // the same leases, by scope

	blockingDevice BlockingDeviceFunc
}

func newWaitGraph(waiters []Waiter, held []lease.Lease, units func(scope.Scope) int) *waitGraph {
	g := &waitGraph{
		units:     units,
		queues:    map[scope.Scope][]int{},
		remaining: map[string]int{},
		held:      map[scope.Scope]int{},
		byScope:   map[scope.Scope][]lease.Lease{},
	}
	waitsForNoLease := func(w Waiter) bool { return w.Parked != "" && w.ParkedFor != lease.ScopeKept }
	g.waiters = SortedByQueueOrder(slices.DeleteFunc(slices.Clone(waiters), waitsForNoLease))
	g.removed = make([]bool, len(g.waiters))
	for i, w := range g.waiters {
		for _, party := range w.partyAndAncestors() {
			g.remaining[party]++
		}
		if w.Parked != "" { // it blocks nobody
			continue
		}
		for _, a := range w.ScopeRequests {
			if w.Takes(a) {
				g.queues[a.Scope] = append(g.queues[a.Scope], i)
			}
		}
	}
	for _, l := range held {
		holderWaits := l.Lineage != "" && g.remaining[l.Lineage] > 0
		endsWithoutRelease := l.EndReason == lease.HistoryWasCut
		if holderWaits && !endsWithoutRelease {
			g.holds = append(g.holds, l)
			g.held[l.Scope] += l.Units()
			g.byScope[l.Scope] = append(g.byScope[l.Scope], l)
		}
	}
	return g
}

// removeUnblockedWaiters removes waiters that can proceed. It checks each waiter that reaches the head
// of a queue, the head of every scope that is released, and then the waiters that are in no queue. It
// reports whether it has removed a waiter that is in no queue. The caller must then call it again.
func (g *waitGraph) removeUnblockedWaiters() (again bool) {
	heldByParty := map[string][]lease.Lease{}
	for _, l := range g.holds {
		heldByParty[l.Lineage] = append(heldByParty[l.Lineage], l)
	}
	toCheck := slices.Collect(maps.Keys(g.queues))
	for len(toCheck) > 0 {
		sc := toCheck[len(toCheck)-1]
		toCheck = toCheck[:len(toCheck)-1]
		i, waits := g.firstRemainingWaiter(sc)
		if waits && g.blockingParty(i) == "" {
			freed := g.removeWaiter(i, heldByParty)
			toCheck = append(toCheck, freed...)
		}
	}
	for i, w := range g.waiters {
		if g.removed[i] {
			continue
		}
		isInQueue := w.Parked == "" && slices.ContainsFunc(w.ScopeRequests, w.Takes)
		if !isInQueue && g.blockingParty(i) == "" {
			g.removeWaiter(i, heldByParty)
			again = true
		}
	}
	return again
}

// removeWaiter takes waiter i out of the graph. It returns the scopes whose queues may proceed now.
func (g *waitGraph) removeWaiter(i int, heldByParty map[string][]lease.Lease) []scope.Scope {
	g.removed[i] = true
	freed := g.waiters[i].Scopes()
	for _, party := range g.waiters[i].partyAndAncestors() {
		g.remaining[party]--
		if g.remaining[party] > 0 {
			continue
		}
		for _, l := range heldByParty[party] {
			g.held[l.Scope] -= l.Units()
			freed = append(freed, l.Scope)
		}
	}
	return freed
}

func (g *waitGraph) firstRemainingWaiter(sc scope.Scope) (int, bool) {
	q := g.queues[sc]
	for len(q) > 0 && g.removed[q[0]] {
		q = q[1:]
	}
	g.queues[sc] = q
	if len(q) == 0 {
		return 0, false
	}
	return q[0], true
}

// blockingParty names a party for which a waiter waits; empty: it can proceed.
func (g *waitGraph) blockingParty(i int) string {
	w := g.waiters[i]
	if w.AsksForDevices() && g.blockingDevice != nil {
		d := g.blockingDevice(w, func(d scope.Scope) bool { return g.partyBefore(i, d) != "" })
		return g.partyBefore(i, d)
	}
	if w.Parked != "" {
		return g.keepingParty(w)
	}
	for _, a := range w.ScopeRequests {
		if !w.Takes(a) {
			continue
		}
		first, _ := g.firstRemainingWaiter(a.Scope)
		if first != i {
			return g.waiters[first].Party()
		}
		if w.Options.Shared && !g.excludesSharedRequest(w, a.Scope) {
			continue
		}
		taken := g.held[a.Scope] - g.unitsKeptFor(w, a.Scope)
		capacity := max(g.units(a.Scope), a.Units)
		if taken+a.Units > capacity {
			return g.holdingParty(a.Scope, w.Party())
		}
	}
	return ""
}

// excludesSharedRequest reports whether a party that still waits has an ordinary lease of sc, which is no keep for w.
func (g *waitGraph) excludesSharedRequest(w Waiter, sc scope.Scope) bool {
	return slices.ContainsFunc(g.byScope[sc], func(l lease.Lease) bool {
		isOrdinary := l.Units() > 0 && !l.IsShared()
		return isOrdinary && !l.KeptFor(w.Lineage) && g.remaining[l.Lineage] > 0
	})
}

// keepingParty names a party that still waits, and whose keep parks w. It returns "" if there is none.
func (g *waitGraph) keepingParty(w Waiter) string {
	for _, a := range w.ScopeRequests {
		for _, l := range g.byScope[a.Scope] {
			if w.IsParkedByKeep(l) && g.remaining[l.Lineage] > 0 {
				return l.Lineage
			}
		}
	}
	return ""
}

// partyBefore names a party that gets or holds the device d before waiter i, which asks for any device.
// It returns "" if there is none.
func (g *waitGraph) partyBefore(i int, d scope.Scope) string {
	first, waits := g.firstRemainingWaiter(d)
	if waits && first < i {
		return g.waiters[first].Party()
	}
	w := g.waiters[i]
	if g.held[d] == 0 || g.held[d] < g.units(d) || slices.ContainsFunc(g.byScope[d], w.IsPeerOf) {
		return ""
	}
	return g.holdingParty(d, w.Party())
}

// unitsKeptFor returns the units of a scope that are kept for w, and counted as held.
func (g *waitGraph) unitsKeptFor(w Waiter, sc scope.Scope) (units int) {
	for _, l := range g.byScope[sc] {
		if l.KeptFor(w.Lineage) {
			units = max(units, l.Units())
		}
	}
	return units
}

// holdingParty names a party that holds units of a scope. It returns party only if there is no other.
func (g *waitGraph) holdingParty(sc scope.Scope, party string) string {
	for _, l := range g.byScope[sc] {
		if l.Units() > 0 && g.remaining[l.Lineage] > 0 && l.Lineage != party {
			return l.Lineage
		}
	}
	return party
}

// findCycleFrom follows the waits among the remaining parties until one repeats.
func (g *waitGraph) findCycleFrom(name string) []string {
	var path []string
	for {
		if i := slices.Index(path, name); i >= 0 {
			return path[i:]
		}
		path = append(path, name)
		first := 0
		for g.removed[first] || !slices.Contains(g.waiters[first].partyAndAncestors(), name) {
			first++
		}
		name = g.blockingParty(first)
	}
}

// DescribeDeadlock explains a cycle of FindDeadlock to the job that is refused.
func DescribeDeadlock(cycle []string) string {
	if len(cycle) == 1 {
		return "this job would wait for its own lineage " + cycle[0] + ", which holds a scope that it needs; " +
			"start the job after the other jobs of that lineage have ended"
	}
	return "each of these would wait for the next: " + strings.Join(cycle, " -> ") + " -> " + cycle[0]
}
