package nodes_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

func (b *limited) sharedSetOf(lineage string, names ...string) nodes.Acquisition {
	r := b.sharedRequestOf(lineage, names[0])
	for _, name := range names[1:] {
		r.ScopeRequests = append(r.ScopeRequests, b.request(name).ScopeRequests...)
	}
	return r
}

// testOf returns a shared request that demands a keep.
func (b *limited) testOf(lineage string, names ...string) nodes.Acquisition {
	r := b.sharedSetOf(lineage, names...)
	r.IfKept = true
	return r
}

func (b *limited) waiterOf(r nodes.Acquisition) waitqueue.Waiter {
	b.t.Helper()
	b.awaitFollowUps()
	place, err := b.Waiting(b.t.Context(), b.caller, b.session, r.ID)
	require.NoError(b.t, err)
	return place.Waiter
}

func TestShared_SetBehindAKeepHoldsUpNobody(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))
	set := b.sharedSetOf("tests", "cart", "shop")

	a := b.acquires(set, lease.Queued, lease.NoReason)

	require.Contains(t, a.Detail, "workflow-group:shop is kept for p until ")
	require.Equal(t, lease.HolderPipeline, a.Holder.Holder.Kind)
	require.Equal(t, lease.ScopeKept, b.waiterOf(set).ParkedFor)
	b.finishes(b.holds("other", "cart"))
	b.acquires(b.requestOf("later", "shop"), lease.Queued, lease.NoReason)
	b.giveBack("p", "shop")
	require.Equal(t, waitqueue.Granted, b.waiterOf(set).State)
}

func TestShared_NewKeepParksASetDeepInItsQueue(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	deployment := b.holds("p", "shop")
	for i := range 2 * store.Heads {
		b.acquires(b.requestOf(fmt.Sprint("q", i), "shop"), lease.Queued, lease.NoReason)
	}
	b.acquires(b.sharedSetOf("tests", "cart", "shop"), lease.Queued, lease.NoReason)
	other := b.requestOf("other", "cart")
	b.acquires(other, lease.Queued, lease.NoReason)

	b.releaseAndKeep(deployment)

	require.Equal(t, waitqueue.Granted, b.waiterOf(other).State)
}

func TestShared_SetThatCannotWaitFindsAKeepBusy(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))
	set := b.sharedSetOf("tests", "cart", "shop")
	set.Wait = 0

	b.acquires(set, lease.Busy, lease.NoReason)
}

func TestShared_ParkedSetDeadlocksOnlyThroughWhatItsJobHolds(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))
	b.holds("q", "dns")
	b.holds("r", "db")
	b.acquires(b.requestOf("r/dns", "dns"), lease.Queued, lease.NoReason) // without it, no cycle is searched for
	b.holds("other", "cart")
	b.acquires(b.requestOf("p/cart", "cart"), lease.Queued, lease.NoReason)
	urgent := b.sharedSetOf("q/tests", "cart", "shop")
	urgent.Priority = 1

	b.acquires(urgent, lease.Queued, lease.NoReason)

	b.acquires(b.requestOf("p/dns", "dns"), lease.Rejected, lease.Deadlock)
}

func TestShared_TestsOfAKeepGoFirstAndInOrder(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))
	b.acquires(b.requestOf("q", "shop"), lease.Queued, lease.NoReason)
	api := b.acquires(b.testOf("p/api", "shop"), lease.Acquired, lease.NoReason).Lease
	b.acquires(b.testOf("p/api", "shop"), lease.Rejected, lease.SelfDeadlock)
	next := b.requestOf("p", "shop")
	next.IfKept = true
	b.acquires(next, lease.Queued, lease.NoReason)
	late := b.testOf("p/late", "shop")
	b.acquires(late, lease.Queued, lease.NoReason)

	b.finishes(api)

	require.Equal(t, waitqueue.Granted, b.waiterOf(next).State)
	require.Equal(t, waitqueue.Waiting, b.waiterOf(late).State)
	held := b.fetchSet().Leases
	b.finishes(&held[slices.IndexFunc(held, func(l lease.Lease) bool { return l.ID == next.ScopeRequests[0].Lease })])
	require.Equal(t, lease.NotKept, b.waiterOf(late).Reason)
}

func TestShared_EveryScopeOfATestMustBeKept(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))

	a := b.acquires(b.testOf("p/api", "shop", "cart"), lease.Rejected, lease.NotKept)
	require.Contains(t, a.Detail, "workflow-group:cart")

	b.releaseAndKeep(b.holds("p", "cart"))
	a = b.acquires(b.testOf("p/api", "shop", "cart"), lease.Acquired, lease.NoReason)
	require.True(t, a.Lease.IsShared())
	require.True(t, a.More[0].IsShared())
}

func TestShared_WaiterHearsOfTheKeepOrOfItsOwnTests(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))
	api := b.acquires(b.testOf("p/api", "shop"), lease.Acquired, lease.NoReason).Lease
	findHolder := func(lineage string) *lease.Summary {
		r := b.requestOf(lineage, "shop")
		b.acquires(r, lease.Queued, lease.NoReason)
		place, err := b.Waiting(t.Context(), b.caller, b.session, r.ID)
		require.NoError(t, err)
		return place.HeldBy
	}

	require.True(t, findHolder("q").IsKeep(), "another pipeline waits for the keep")
	require.Equal(t, api.Epoch, findHolder("p").Epoch, "the next job waits for the test")
}

func TestShared_TestPassesTheNextJobOfAnotherKeep(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))
	b.releaseAndKeep(b.holds("q", "cart"))
	next := b.requestOf("q", "cart")
	next.ScopeRequests = append(next.ScopeRequests, b.request("shop").ScopeRequests...)
	b.acquires(next, lease.Queued, lease.NoReason)

	b.acquires(b.testOf("p/api", "shop"), lease.Acquired, lease.NoReason)
}

func TestShared_MoreParkedSetsThanHeadsAreAllGranted(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p", "shop"))
	var sets []nodes.Acquisition
	for i := range 2*store.Heads + 1 {
		set := b.sharedSetOf(fmt.Sprint("tests", i), fmt.Sprint("service", i), "shop")
		b.acquires(set, lease.Queued, lease.NoReason)
		sets = append(sets, set)
	}
	later := b.requestOf("later", "shop")
	b.acquires(later, lease.Queued, lease.NoReason)

	b.giveBack("p", "shop")

	for _, set := range sets {
		require.Equal(t, waitqueue.Granted, b.waiterOf(set).State, set.Lineage)
	}
	require.Equal(t, waitqueue.Waiting, b.waiterOf(later).State)
}
