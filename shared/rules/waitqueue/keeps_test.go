package waitqueue_test

import (
	"slices"
	"testing"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

func keepsOf(lineage string, names ...string) []lease.Lease {
	keeps := leasesOf(lineage, names...)
	for i := range keeps {
		keeps[i].Holder.Kind = lease.HolderPipeline
	}
	return keeps
}

func TestRing_SharedRequestWaitsNeitherForItsKeepNorForASibling(t *testing.T) {
	sibling := leasesOf("p/api", "a")
	sibling[0].Slots = []int{1 << 20}
	held := slices.Concat(keepsOf("p", "a"), sibling, leasesOf("p/ui", "b"))
	waiting := []waitqueue.Waiter{
		withLineage("p/api/seed", newWaiter("w1", 0, 0, askForOneUnit("b"))),
		withLineage("p/ui/test", newWaiter("w2", 1, 0, askForOneUnit("a"))),
	}
	waiting[1].Options.Shared = true

	expectCycle(t, waiting, held, capacityOfOne)
}

func TestRing_SharedSetThatAKeepParksWaitsOnlyForThatKeep(t *testing.T) {
	set := withLineage("q/tests", newWaiter("w1", 0, 0, askForOneUnit("a"), askForOneUnit("b")))
	set.Options.Shared = true
	set = set.ParkClosed(newScope("a"), lease.ScopeKept, "")
	held := slices.Concat(keepsOf("p", "a"), leasesOf("q", "c"))

	passes := withLineage("p", newWaiter("w2", 1, 0, askForOneUnit("b")))
	expectCycle(t, []waitqueue.Waiter{set, passes}, held, capacityOfOne)

	closesCycle := withLineage("p", newWaiter("w2", 1, 0, askForOneUnit("c")))
	expectCycle(t, []waitqueue.Waiter{set, closesCycle}, held, capacityOfOne, "p", "q")
}
