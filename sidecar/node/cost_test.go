package node_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// setupWithHolds returns a node with the given number of holds, and as many requests that wait.
func setupWithHolds(t testing.TB, others int) *testBed {
	b := setup(t)
	for range others {
		b.acquireHold()
		b.queueRequest()
	}
	return b
}

func (b *testBed) acquireAndRelease() {
	key, _ := b.acquireHold()
	b.releaseHold(key)
}

// TestTheWorkOfAnEventDoesNotGrow counts work and allocations, which a busy machine does not change.
func TestTheWorkOfAnEventDoesNotGrow(t *testing.T) {
	cost := func(others int) (workItems int, allocations float64) {
		b := setupWithHolds(t, others)
		before := b.workItems
		allocations = testing.AllocsPerRun(50, b.acquireAndRelease)
		b.advanceClock(b.cfg.Budget.Interval)
		b.renewSession()
		polls := len(slices.DeleteFunc(b.sent, func(m node.Message) bool { return !isQueuePoll(m) }))
		return b.workItems - before - polls, allocations
	}
	workItems, allocations := cost(10)
	moreWorkItems, moreAllocations := cost(6000)
	require.Equal(t, workItems, moreWorkItems)
	require.InDelta(t, allocations, moreAllocations, 3)
}

func BenchmarkPair(t *testing.B) {
	for _, others := range []int{10, 1000, 6000} {
		t.Run(fmt.Sprint("beside-", others), func(t *testing.B) {
			b := setupWithHolds(t, others)
			for t.Loop() {
				b.acquireAndRelease()
			}
		})
	}
}

func TestNothingIsLeftOfARequestThatHasEnded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.acquireAndRelease()
	key := b.queueRequest()
	require.NotZero(t, b.node.CountEntries())
	b.applyEvent(node.Abandon{Hold: key})
	b.applyEvent(b.newReply(b.takeMessage(isCancel), lease.Done, nil))
	require.Zero(t, b.node.CountEntries())
}

func withSlowFetch(c *node.Config) { c.FetchCost = 10 * time.Millisecond }

func TestAnswersInAnyOrderNeedNoSet(t *testing.T) {
	t.Parallel()
	b := setup(t, withSlowFetch)
	key, _ := b.acquireHold()
	before := b.currentTerm(key).Deadline
	b.advanceClock(b.cfg.Budget.Interval)
	b.startRequest()
	b.startRequest()
	first, second := b.newGrant(), b.newGrant()
	b.applyEvent(node.Nudged{Version: b.version})
	b.renewSession()
	b.applyEvent(second)
	require.Equal(t, before, b.currentTerm(key).Deadline, "the missing version may have ended the lease")
	b.applyEvent(first)
	require.Equal(t, before.Add(b.cfg.Budget.Interval), b.currentTerm(key).Deadline)
	b.advanceClock(time.Second)
	require.False(t, b.hasPending(isFetch))
}

func TestFC90_AGrantExplainsOneVersionForEachOfItsLeases(t *testing.T) {
	t.Parallel()
	for others := range uint64(2) {
		b := setup(t)
		b.startRequest()
		b.version.Version += 2 + others
		granted := b.newGrant()
		granted.Answer.More = []lease.Lease{{ID: "second"}, {ID: "third"}}
		b.applyEvent(granted)
		require.Equal(t, others > 0, b.hasPending(isFetch))
	}
}

func TestFC90_AChangeThatNoAnswerExplainsIsFetched(t *testing.T) {
	t.Parallel()
	b := setup(t, withSlowFetch)
	applied := b.version
	b.version.Version++
	b.acquireHold()
	b.advanceClock(10 * time.Millisecond)
	require.True(t, b.hasPending(isFetch))
	require.Equal(t, applied, b.node.Status().Version)
}

func TestTheLossOfASetStoresEachHoldOnlyAFewTimes(t *testing.T) {
	t.Parallel()
	const size = 64
	b := setup(t)
	key := b.startWith(func(r *node.Request) {
		for i := range size - 1 {
			r.More = append(r.More, node.ScopeRequest{Scope: environmentScope(fmt.Sprint("service-", i))})
		}
	})
	acquire := b.takeMessage(isAcquire)
	var leases []lease.Lease
	for _, r := range acquire.Command.Acquire.LeaseRequests {
		leases = append(leases, lease.Lease{ID: r.Lease, Scope: r.Scope, Exclusive: true, Epoch: 7, State: lease.Live})
	}
	b.version.Version++
	granted := b.newReply(acquire, lease.Acquired, &leases[0])
	granted.Answer.More = leases[1:]
	b.applyEvent(granted)
	for _, l := range leases {
		if b.hasPending(isClaim) {
			b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
		}
	}
	b.requireOwners(1, key)

	before := b.changes
	b.advanceClock(b.cfg.Budget.TTL)
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)
	require.Less(t, b.changes-before, 10*size)
}
