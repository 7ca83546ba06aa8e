package waitqueue_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const aging = time.Minute

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func newWaiter(id string, after time.Duration, priority int, requests ...waitqueue.ScopeRequest) waitqueue.Waiter {
	return waitqueue.Waiter{ID: id, Priority: priority, ScopeRequests: requests}.Enqueue(start.Add(after), aging)
}

func newScope(name string) scope.Scope {
	s, err := scope.New("acme", scope.Custom, name)
	if err != nil {
		panic(err)
	}
	return s
}

func askForUnits(name string, units int) waitqueue.ScopeRequest {
	return waitqueue.ScopeRequest{Scope: newScope(name), Units: units}
}

func askForOneUnit(name string) waitqueue.ScopeRequest { return askForUnits(name, 1) }

// grantWhatFits serves the waiters from the free units, and returns those that
// were granted. It does not change free.
func grantWhatFits(waiters []waitqueue.Waiter, free map[string]int) (granted []waitqueue.Waiter) {
	left := maps.Clone(free)
	waitqueue.ServeAt(time.Time{}, waiters, func(w waitqueue.Waiter) waitqueue.Turn {
		if w.Parked != "" {
			return waitqueue.Passes
		}
		for _, a := range w.ScopeRequests {
			if left[a.Scope.Name()] < a.Units {
				return waitqueue.Stays
			}
		}
		for _, a := range w.ScopeRequests {
			left[a.Scope.Name()] -= a.Units
		}
		granted = append(granted, w)
		return waitqueue.Done
	})
	return granted
}

func waiterIDs(ws []waitqueue.Waiter) (out []string) {
	for _, w := range ws {
		out = append(out, w.ID)
	}
	return out
}

func TestKeyOrderNeverChanges(t *testing.T) {
	draw := rapid.Custom(func(t *rapid.T) waitqueue.Waiter {
		return newWaiter(rapid.StringMatching(`[a-f]{1,3}`).Draw(t, "id"),
			time.Duration(rapid.Int64Range(0, int64(2*time.Hour)).Draw(t, "after")),
			rapid.IntRange(0, waitqueue.MaxPriority).Draw(t, "priority"), askForOneUnit("s"))
	})
	rapid.Check(t, func(t *rapid.T) {
		a, b := draw.Draw(t, "a"), draw.Draw(t, "b")
		ab := a.Key().Compare(b.Key())
		ba := b.Key().Compare(a.Key())
		if ab != -ba || (ab == 0 && a.ID != b.ID) {
			t.Fatalf("no total order: %v %v", ab, ba)
		}
		later := b.EnqueuedAt.Sub(a.EnqueuedAt)
		if ab > 0 && later > overtakingBound(a.Priority, aging) {
			t.Fatalf("%v came %v after %v and goes first", b, later, a)
		}
	})
}

func TestFC31_HundredWaitersAreServedInTheirOrder(t *testing.T) {
	var waiting []waitqueue.Waiter
	for i := range 100 {
		waiting = append(waiting, newWaiter(fmt.Sprintf("w%02d", i), time.Duration(i)*time.Second, 0, askForOneUnit("main")))
	}
	want := waiterIDs(waiting)
	slices.Reverse(waiting)
	var got []string
	for len(waiting) > 0 {
		granted := grantWhatFits(waiting, map[string]int{"main": 1})
		if len(granted) != 1 {
			t.Fatalf("%d granted of a scope with one unit", len(granted))
		}
		got = append(got, granted[0].ID)
		waiting = slices.DeleteFunc(waiting, func(w waitqueue.Waiter) bool { return w.ID == granted[0].ID })
	}
	if !slices.Equal(got, want) {
		t.Fatalf("served %v", got)
	}
}

// Field case FC-34: A request for all resources of a label starved behind small ones
// (https://github.com/jenkinsci/lockable-resources-plugin/issues/224).
// Here: Overtaking has a bound (DESIGN 3, Request 2), which a simulation checks. With pass_for, short jobs pass a set
// for a limited time.
func TestFC34_TheWholeIsNotStarvedBySmallOnes(t *testing.T) {
	waiting := []waitqueue.Waiter{
		newWaiter("all", 0, 0, askForUnits("rack", 4)),
		newWaiter("small", time.Second, 0, askForOneUnit("rack")),
	}
	if got := waiterIDs(grantWhatFits(waiting, map[string]int{"rack": 3})); got != nil {
		t.Fatalf("%v went before the one that needs all units", got)
	}
	if got := waiterIDs(grantWhatFits(waiting, map[string]int{"rack": 4})); !slices.Equal(got, []string{"all"}) {
		t.Fatalf("served %v", got)
	}
}

func TestParkedWaiterHoldsUpNobody(t *testing.T) {
	parked := newWaiter("blocked", 0, 9, askForOneUnit("a"), askForOneUnit("b"))
	parked.Parked = "scope b is BlockedForReconciliation"
	waiting := []waitqueue.Waiter{parked, newWaiter("next", time.Second, 0, askForOneUnit("a"))}
	free := map[string]int{"a": 1, "b": 1}
	if got := waiterIDs(grantWhatFits(waiting, free)); !slices.Equal(got, []string{"next"}) {
		t.Fatalf("served %v", got)
	}
	waiting[0].Parked = ""
	if got := waiterIDs(grantWhatFits(waiting, free)); !slices.Equal(got, []string{"blocked"}) {
		t.Fatalf("served %v after the scope opened", got)
	}
}

// Each round serves, and frees what a random holder has; when nobody holds
// anything, somebody must be served.
func TestFC35_SetsNeverDeadlock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		scopes := []string{"a", "b", "c", "d"}
		capacity, free := map[string]int{}, map[string]int{}
		for _, s := range scopes {
			capacity[s] = rapid.IntRange(1, 3).Draw(t, "capacity")
			free[s] = capacity[s]
		}
		var waiting, holding []waitqueue.Waiter
		for i := range rapid.IntRange(1, 20).Draw(t, "waiters") {
			var requests []waitqueue.ScopeRequest
			for _, s := range rapid.SliceOfNDistinct(rapid.SampledFrom(scopes), 1, 4, rapid.ID).Draw(t, "set") {
				requests = append(requests, askForUnits(s, rapid.IntRange(1, capacity[s]).Draw(t, "units")))
			}
			waiting = append(waiting, newWaiter(fmt.Sprint(i), time.Duration(i), rapid.IntRange(0, 9).Draw(t, "priority"), requests...))
		}
		for len(waiting)+len(holding) > 0 {
			granted := grantWhatFits(waiting, free)
			if len(granted)+len(holding) == 0 {
				t.Fatalf("deadlock: everything is free and %v wait", waiterIDs(waiting))
			}
			for _, g := range granted {
				waiting = slices.DeleteFunc(waiting, func(w waitqueue.Waiter) bool { return w.ID == g.ID })
				for _, a := range g.ScopeRequests {
					free[a.Scope.Name()] -= a.Units
					if free[a.Scope.Name()] < 0 {
						t.Fatalf("scope %s is over its capacity", a.Scope)
					}
				}
			}
			holding = append(holding, granted...)
			i := rapid.IntRange(0, len(holding)-1).Draw(t, "release")
			for _, a := range holding[i].ScopeRequests {
				free[a.Scope.Name()] += a.Units
			}
			holding = slices.Delete(holding, i, i+1)
		}
	})
}

func capacityOfOne(scope.Scope) int { return 1 }

// leasesOf returns a lease of the operation for each of the named scopes.
func leasesOf(lineage string, names ...string) []lease.Lease {
	var out []lease.Lease
	for _, name := range names {
		out = append(out, lease.Lease{Scope: askForOneUnit(name).Scope, Lineage: lineage, Slots: []int{0}})
	}
	return out
}

func withLineage(lineage string, w waitqueue.Waiter) waitqueue.Waiter {
	w.Lineage = lineage
	return w
}

func expectCycle(t *testing.T, waiters []waitqueue.Waiter, held []lease.Lease, units func(scope.Scope) int, want ...string) {
	t.Helper()
	if got := waitqueue.FindDeadlock(waiters, held, units, nil, ""); !slices.Equal(got, want) {
		t.Fatalf("ring %v, not %v", got, want)
	}
}

func TestFC107_RingThroughASetIsFound(t *testing.T) {
	set := withLineage("set", newWaiter("w1", 0, 0, askForOneUnit("a"), askForOneUnit("b")))
	run := withLineage("run", newWaiter("w2", 1, 0, askForOneUnit("b")))
	expectCycle(t, []waitqueue.Waiter{set, run}, leasesOf("run", "a"), capacityOfOne, "set", "run")
	set.OrderAt = set.OrderAt.Add(time.Second) // the run goes first: the set only waits
	expectCycle(t, []waitqueue.Waiter{set, run}, leasesOf("run", "a"), capacityOfOne)
}

func TestFC33_WaitingForItselfIsARingOfOne(t *testing.T) {
	caller := withLineage("caller", newWaiter("w", 0, 0, askForOneUnit("group")))
	expectCycle(t, []waitqueue.Waiter{caller}, leasesOf("caller", "group"), capacityOfOne, "caller")
}

// TestFC107_ARingThroughPartsIsFound: two runs hold one scope each, and a run inside
// each wants the other's.
func TestFC107_ARingThroughPartsIsFound(t *testing.T) {
	waiting := []waitqueue.Waiter{
		withLineage("one/test", newWaiter("w1", 0, 0, askForOneUnit("b"))),
		withLineage("two/test/web", newWaiter("w2", 1, 0, askForOneUnit("a"))),
	}
	expectCycle(t, waiting, append(leasesOf("one", "a"), leasesOf("two", "b")...), capacityOfOne, "two", "one")
	expectCycle(t, waiting, append(leasesOf("one", "a"), leasesOf("two/lint", "b")...), capacityOfOne)
}

// The jobs of one operation may ask for one scope, with others in between.
func TestSiblingsAreNoRing(t *testing.T) {
	expectCycle(t, []waitqueue.Waiter{
		withLineage("run", newWaiter("w1", 0, 0, askForOneUnit("a"))),
		withLineage("other", newWaiter("w2", 1, 0, askForOneUnit("a"))),
		withLineage("run", newWaiter("w3", 2, 0, askForOneUnit("a"))),
	}, append(leasesOf("run", "group"), leasesOf("other", "another")...), capacityOfOne)
}

// Two who hold a unit each and wait for what the other one has are stuck only
// when nobody else can free a unit.
func TestRingCountsUnits(t *testing.T) {
	units := func(n int) func(scope.Scope) int {
		return func(s scope.Scope) int {
			if s.Name() == "pool" {
				return n
			}
			return 1
		}
	}
	waiting := []waitqueue.Waiter{
		withLineage("a", newWaiter("w1", 0, 0, askForOneUnit("y"))),
		withLineage("b", newWaiter("w2", 1, 0, askForOneUnit("pool"))),
	}
	held := append(leasesOf("a", "pool", "x"), leasesOf("b", "y")...)
	expectCycle(t, waiting, held, units(2))
	expectCycle(t, waiting, held, units(1), "a", "b")
}

// Every run holds something of its own and waits for one scope: there is no ring,
// and seeing that must not take long.
func TestThousandsWhoWaitAreNoRing(t *testing.T) {
	var waiting []waitqueue.Waiter
	var held []lease.Lease
	for i := range 5000 {
		name := fmt.Sprintf("run-%04d", i)
		waiting = append(waiting, withLineage(name, newWaiter(name, time.Duration(i), 0, askForOneUnit("prod"))))
		held = append(held, leasesOf(name, name)...)
	}
	expectCycle(t, waiting, held, capacityOfOne)
	expectCycle(t, waiting, append(held, leasesOf("run-4999", "prod")...), capacityOfOne, "run-0000", "run-4999")
}

func TestValidateNamesTheFieldAndWhatIsAllowed(t *testing.T) {
	for want, w := range map[string]waitqueue.Waiter{
		"id: must not be empty":                                                 newWaiter("", 0, 0, askForOneUnit("a")),
		"priority 64: must be 0 to 63":                                          newWaiter("w", 0, 64, askForOneUnit("a")),
		"priority -1: must be 0 to 63":                                          newWaiter("w", 0, -1, askForOneUnit("a")),
		"asks: must name at least one scope":                                    newWaiter("w", 0, 0),
		"units -1 of scope acme/custom:a: must not be negative":                 newWaiter("w", 0, 0, askForUnits("a", -1)),
		"scope acme/custom:a: is named twice; ask for all of its units at once": newWaiter("w", 0, 0, askForOneUnit("a"), askForOneUnit("a")),
	} {
		if err := w.Validate(); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := newWaiter("w", 0, 63, askForOneUnit("a"), askForOneUnit("b")).Validate(); err != nil {
		t.Error(err)
	}
}

func TestRing_SharedRequestWaitsOnlyForOrdinaryLeases(t *testing.T) {
	held := append(leasesOf("one", "a"), leasesOf("two", "b")...)
	waiting := []waitqueue.Waiter{
		withLineage("one/test", newWaiter("w1", 0, 0, askForOneUnit("b"))),
		withLineage("two/test", newWaiter("w2", 1, 0, askForOneUnit("a"))),
	}
	waiting[0].Options.Shared = true
	expectCycle(t, waiting, held, capacityOfOne, "two", "one")

	held[1].Slots = []int{1 << 20}
	expectCycle(t, waiting, held, capacityOfOne)

	waiting[0].Options.Shared = false
	expectCycle(t, waiting, held, capacityOfOne, "two", "one")
}

func TestDescribeDeadlock_NamesTheCauseOfACycleOfOne(t *testing.T) {
	t.Parallel()
	require.Contains(t, waitqueue.DescribeDeadlock([]string{"m"}), "would wait for its own lineage m")
	require.Contains(t, waitqueue.DescribeDeadlock([]string{"a", "b"}), ": a -> b -> a")
}
