package node_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// beside returns a node with so many holds, and as many requests that wait.
func beside(t testing.TB, others int) *bench {
	b := setup(t)
	for range others {
		b.own()
		b.wait()
	}
	return b
}

func (b *bench) pair() {
	key, _ := b.own()
	b.release(key)
}

// TestTheWorkOfAnEventDoesNotGrow counts work and allocations, which a busy machine does not change.
func TestTheWorkOfAnEventDoesNotGrow(t *testing.T) {
	cost := func(others int) (pieces int, allocations float64) {
		b := beside(t, others)
		before := b.pieces
		allocations = testing.AllocsPerRun(50, b.pair)
		b.advance(b.cfg.Budget.Interval)
		b.beat()
		polls := len(slices.DeleteFunc(b.sent, func(m node.Message) bool { return !queuePolls(m) }))
		return b.pieces - before - polls, allocations
	}
	pieces, allocations := cost(10)
	morePieces, moreAllocations := cost(10_000)
	require.Equal(t, pieces, morePieces)
	require.InDelta(t, allocations, moreAllocations, 3)
}

func BenchmarkPair(t *testing.B) {
	for _, others := range []int{10, 1000, 10_000} {
		t.Run(fmt.Sprint("beside-", others), func(t *testing.B) {
			b := beside(t, others)
			for t.Loop() {
				b.pair()
			}
		})
	}
}

func TestNothingIsLeftOfARequestThatHasEnded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.pair()
	key := b.wait()
	require.NotZero(t, b.node.Remembered())
	b.step(node.Abandon{Hold: key})
	b.step(b.reply(b.next(cancels), lease.Done, nil))
	require.Zero(t, b.node.Remembered())
}

func slowFetch(c *node.Config) { c.FetchCost = 10 * time.Millisecond }

func TestAnswersInAnyOrderNeedNoSet(t *testing.T) {
	t.Parallel()
	b := setup(t, slowFetch)
	key, _ := b.own()
	before := b.term(key).Deadline
	b.advance(b.cfg.Budget.Interval)
	b.start()
	b.start()
	first, second := b.grant(), b.grant()
	b.step(node.Nudged{Version: b.version})
	b.beat()
	b.step(second)
	require.Equal(t, before, b.term(key).Deadline, "the missing version may have ended the lease")
	b.step(first)
	require.Equal(t, before.Add(b.cfg.Budget.Interval), b.term(key).Deadline)
	b.advance(time.Second)
	require.False(t, b.pendingMessages(fetches))
}

func TestFC90_AGrantExplainsOneVersionForEachOfItsLeases(t *testing.T) {
	t.Parallel()
	for others := range uint64(2) {
		b := setup(t)
		b.start()
		b.version.Version += 2 + others
		granted := b.grant()
		granted.Answer.More = []lease.Lease{{ID: "second"}, {ID: "third"}}
		b.step(granted)
		require.Equal(t, others > 0, b.pendingMessages(fetches))
	}
}

func TestFC90_AChangeThatNoAnswerExplainsIsFetched(t *testing.T) {
	t.Parallel()
	b := setup(t, slowFetch)
	applied := b.version
	b.version.Version++
	b.own()
	b.advance(10 * time.Millisecond)
	require.True(t, b.pendingMessages(fetches))
	require.Equal(t, applied, b.node.Status().Version)
}
