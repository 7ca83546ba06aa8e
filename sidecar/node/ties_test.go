package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// attachCommand names pausable work for a hold, as process pid.
func (b *testBed) attachCommand(key ownership.Key, pid int) {
	caller := node.Binding{Stream: true, Work: "deploy", Supervised: true, Pausable: true, PID: pid, StartTime: 1}
	b.applyEvent(node.Attach{Hold: key, Binding: caller})
}

// acquireForCommand is acquireWith for a run with the pid 10.
func (b *testBed) acquireForCommand(options ...requestOption) (ownership.Key, lease.Lease) {
	key, l := b.acquireWith(append(optionList{calledBy(10, 5, 1)}, options...)...)
	b.attachCommand(key, 10)
	return key, l
}

func TestGrace_NeedsEveryHoldInsideAndAround(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		other              optionList
		first, byKey, kept bool // the other hold begins first; the later one presents a key; the grace stays
	}{
		"inside by its key":          {byKey: true},
		"inside by its process":      {other: optionList{calledBy(12, 11, 10, 5, 1)}},
		"an acquire of the script":   {other: optionList{withDetach, calledBy(12, 10, 5, 1)}},
		"a later acquire of its job": {other: optionList{withDetach, withJob("ci/a")}},
		"around by its key":          {other: optionList{withDetach}, first: true, byKey: true},
		"around by its process":      {other: optionList{calledBy(5, 1)}, first: true},
		"around by its job":          {other: optionList{withDetach, withJob("ci/a")}, first: true},
		"of its own process":         {other: optionList{calledBy(10, 5, 1)}, first: true},
		"of another job":             {other: optionList{withDetach, withJob("ci/b"), calledBy(12, 5, 1)}, kept: true},
		"a program beside it":        {other: optionList{withJob("ci/a"), calledBy(12, 5, 1)}, kept: true},
	} {
		for _, restarts := range []bool{false, true} {
			b := setupWithGrace(t, "a")
			var command, other ownership.Key
			var own, its lease.Lease
			parent := func(key ownership.Key) requestOption {
				if !c.byKey {
					return withParent(ownership.Key{})
				}
				return withParent(key)
			}
			if c.first {
				other, its = b.acquireWith(append(c.other, withScope("db"))...)
				command, own = b.acquireForCommand(withJob("ci/a"), parent(other))
			} else {
				command, own = b.acquireForCommand(withJob("ci/a"))
				other, its = b.acquireWith(append(c.other, withScope("db"), parent(command))...)
			}
			if restarts {
				b.restartWith(own, its)
			}
			require.Equal(t, c.kept, b.currentTerm(command).GraceUntil != 0, "%s, restart: %t", name, restarts)
			b.releaseHold(other)
			require.NotZero(t, b.currentTerm(command).GraceUntil, "%s: the other hold has ended", name)
			b.releaseHold(command)
			require.Zero(t, b.node.CountSharingEntries(), name)
		}
	}
}

func TestGrace_IsWithdrawnFromTheCallerAtOnce(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	command, _ := b.acquireForCommand()
	require.NotZero(t, b.notices[command].GraceUntil)
	b.acquireWith(withScope("db"), withParent(command))
	require.Zero(t, b.notices[command].GraceUntil)
	b.pauseUntilDeadline(command) // it had not read that
	require.Equal(t, ownership.Lost, b.currentTerm(command).State)
}

func TestSuspendedStep_KeepsTheLeaseOfItsAcquire(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	acquired, l := b.acquireWith(withDetach)
	step := b.startWith(withParent(acquired))
	b.attachCommand(step, 10)
	b.pauseUntilDeadline(step)
	b.renewAfterOutage()
	b.deliverSet(l)
	require.Equal(t, ownership.Owned, b.currentTerm(step).State)
}

func TestSuspendedHold_IsLostWithTheHoldAroundIt(t *testing.T) {
	t.Parallel()
	for _, outerReports := range []bool{true, false} {
		b := setupWithGrace(t, "a")
		outer, _ := b.acquireForCommand()
		inner, listed := b.acquireWith(withScope("db"), withParent(outer))
		b.attachCommand(inner, 20) // in a container, which the outer run does not kill
		b.advanceClock(b.cfg.Budget.UncertainAfter)
		since := b.currentTerm(inner).UncertainSince
		b.applyEvent(node.Paused{Hold: inner, For: since})
		if outerReports {
			b.applyEvent(node.Paused{Hold: outer, For: since})
		}
		b.advanceClock(b.currentTerm(inner).Deadline.Sub(b.now.Boot))
		require.Equal(t, outerReports, b.currentTerm(inner).State == ownership.Uncertain)
		b.renewAfterOutage()
		if outerReports {
			b.deliverSet(listed)
		}
		require.Equal(t, ownership.Lost, b.currentTerm(inner).State)
		require.Contains(t, b.currentTerm(inner).Detail, "has lost acme/environment:prod")
	}
}
