package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func setupWithGrace(t *testing.T, history string) *testBed {
	b := setup(t, func(c *node.Config) { c.Grace = time.Minute })
	b.history = history
	b.applyEvent(node.Denied{})
	b.deliverSet()
	return b
}

// acquirePausable returns a hold whose caller can pause its work.
func (b *testBed) acquirePausable(caller node.Binding) (ownership.Key, lease.Lease) {
	key, l := b.acquireHold()
	caller.Stream = true
	caller.Work = "deploy"
	caller.Supervised = true
	caller.Pausable = true
	caller.StartTime = 1
	b.applyEvent(node.Attach{Hold: key, Binding: caller})
	return key, l
}

// pauseUntilDeadline lets the caller of key report its pause, and the hard deadline pass.
func (b *testBed) pauseUntilDeadline(key ownership.Key) {
	b.advanceClock(b.cfg.Budget.UncertainAfter)
	b.applyEvent(node.Paused{Hold: key, For: b.currentTerm(key).UncertainSince})
	b.advanceClock(b.currentTerm(key).Deadline.Sub(b.now.Boot))
}

// awaitNewHeartbeat drops the messages that were sent so far, and lets time pass until the next heartbeat.
func (b *testBed) awaitNewHeartbeat() {
	b.sent = nil
	for !b.hasPending(isHeartbeat) {
		b.advanceClock(100 * time.Millisecond)
	}
}

// renewAfterOutage responds to the next heartbeat, and to none of the earlier ones.
func (b *testBed) renewAfterOutage() {
	b.awaitNewHeartbeat()
	b.renewSession()
}

func TestOnlyASetResumesASuspendedHold(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.acquirePausable(node.Binding{PID: 10})
	b.pauseUntilDeadline(key)
	b.renewAfterOutage()
	require.Equal(t, ownership.Uncertain, b.currentTerm(key).State, "a heartbeat proves nothing")
	b.deliverSet(l)
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
	require.Equal(t, l.Epoch, b.currentTerm(key).Epoch)
	require.Zero(t, b.kills)
}

func TestNoHoldIsSuspendedOrResumedWithoutAToken(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "")
	key, _ := b.acquirePausable(node.Binding{PID: 10})
	require.Zero(t, b.currentTerm(key).GraceUntil)
	b.pauseUntilDeadline(key)
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)

	b = setupWithGrace(t, "a")
	key, l := b.acquirePausable(node.Binding{PID: 10})
	b.pauseUntilDeadline(key)
	b.renewAfterOutage()
	b.history = "" // an older replica
	b.deliverSet(l)
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)
}

func TestASetThatEndsASuspendedHoldIsAppliedOnlyAfterTheKill(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.acquirePausable(node.Binding{PID: 10})
	b.pauseUntilDeadline(key)
	b.advanceClock(30 * time.Second)
	before := b.version
	b.sent = nil
	b.forceRelease(l)
	require.Equal(t, 1, b.kills)
	b.advanceClock(2 * time.Second)
	require.Equal(t, 1, b.node.Status().Working)
	require.False(t, b.hasPending(isRelease))
	require.Equal(t, before, b.takeMessage(isHeartbeat).Beat.Applied)
	b.applyEvent(node.Silent{Hold: key})
	require.Len(t, b.leftEffects, 1, "its outcome is unknown")
	require.True(t, b.hasPending(isRelease))
}

func TestOnlyWhatAPausedCommandHasStartedCountsAsPaused(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	outer, _ := b.acquirePausable(node.Binding{PID: 10, Spared: "11@1"})
	nested, _ := b.acquirePausable(node.Binding{PID: 20, Ancestors: "12@1 10@1"})
	spared, _ := b.acquirePausable(node.Binding{PID: 30, Ancestors: "11@1 10@1"})
	stranger, _ := b.acquirePausable(node.Binding{PID: 40, Ancestors: "10@2"})
	b.pauseUntilDeadline(outer)
	for key, want := range map[ownership.Key]ownership.State{
		outer:    ownership.Uncertain,
		nested:   ownership.Uncertain,
		spared:   ownership.Lost,
		stranger: ownership.Lost,
	} {
		require.Equal(t, want, b.currentTerm(key).State)
	}
}

func TestALostNestedHoldEndsThePausedCommandAroundIt(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	outer, listed := b.acquirePausable(node.Binding{PID: 10})
	b.acquirePausable(node.Binding{PID: 20, Ancestors: "10@1"})
	b.pauseUntilDeadline(outer)
	b.renewAfterOutage()
	b.deliverSet(listed)
	require.Equal(t, ownership.Lost, b.currentTerm(outer).State)
}

func TestASidecarThatMissedTheDeadlineWaitsAMomentForThePause(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	reports, _ := b.acquirePausable(node.Binding{PID: 10})
	silent, _ := b.acquirePausable(node.Binding{PID: 20})
	b.advanceClock(30 * time.Second)
	b.applyEvent(node.Paused{Hold: reports, For: b.currentTerm(reports).UncertainSince})
	b.advanceClock(2 * time.Second)
	require.Equal(t, ownership.Uncertain, b.currentTerm(reports).State)
	require.Equal(t, ownership.Lost, b.currentTerm(silent).State)
	require.Equal(t, 1, b.kills)
}

func TestASidecarThatIsLateAtTheDeadlineReadsTheReportsThatHaveCome(t *testing.T) {
	t.Parallel()
	for reported, want := range map[bool]ownership.State{true: ownership.Uncertain, false: ownership.Lost} {
		b := setupWithGrace(t, "a")
		key, _ := b.acquirePausable(node.Binding{PID: 10})
		b.advanceClock(b.cfg.Budget.UncertainAfter)
		since := b.currentTerm(key).UncertainSince
		b.advanceClock(30 * time.Second) // in one step
		if reported {
			b.applyEvent(node.Paused{Hold: key, For: since})
		}
		b.advanceClock(b.cfg.Budget.Margin / 4)
		require.Equal(t, want, b.currentTerm(key).State)
	}
}

func TestPolicy_OfTheClaimIsNotedWithoutAGrace(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, granted := b.startRequest(), b.newGrant()
	b.applyEvent(granted)
	l := *granted.Answer.Lease
	l.State, l.OnUncleanEnd = lease.Live, lease.FreeAfter
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
	require.Equal(t, lease.FreeAfter, b.currentTerm(key).OnUncleanEnd)
}
