package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func setupWithGrace(t *testing.T, history string) *bench {
	b := setup(t, func(c *node.Config) { c.Grace = time.Minute })
	b.history = history
	b.step(node.Denied{})
	b.set()
	return b
}

// ownPausable returns a hold whose caller can pause its work.
func (b *bench) ownPausable(caller node.Binding) (ownership.Key, lease.Lease) {
	key, l := b.own()
	caller.Stream, caller.Work, caller.Supervised, caller.Pausable, caller.StartTime = true, "deploy", true, true, 1
	b.step(node.Attach{Hold: key, Binding: caller})
	return key, l
}

// pauseUntilDeadline lets the caller of key report its pause, and the hard deadline pass.
func (b *bench) pauseUntilDeadline(key ownership.Key) {
	b.advance(b.cfg.Budget.UncertainAfter)
	b.step(node.Paused{Hold: key, For: b.term(key).UncertainSince})
	b.advance(b.term(key).Deadline.Sub(b.now.Boot))
}

// renewAfterOutage answers the next heartbeat, and none of the earlier ones.
func (b *bench) renewAfterOutage() {
	for b.sent = nil; !b.pendingMessages(beats); {
		b.advance(100 * time.Millisecond)
	}
	b.beat()
}

func TestOnlyASetResumesASuspendedHold(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.ownPausable(node.Binding{PID: 10})
	b.pauseUntilDeadline(key)
	b.renewAfterOutage()
	require.Equal(t, ownership.Uncertain, b.term(key).State, "a heartbeat proves nothing")
	b.set(l)
	require.Equal(t, ownership.Owned, b.term(key).State)
	require.Equal(t, l.Epoch, b.term(key).Epoch)
	require.Zero(t, b.kills)
}

func TestNoHoldIsSuspendedOrResumedWithoutAToken(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "")
	key, _ := b.ownPausable(node.Binding{PID: 10})
	require.Zero(t, b.term(key).GraceUntil)
	b.pauseUntilDeadline(key)
	require.Equal(t, ownership.Lost, b.term(key).State)

	b = setupWithGrace(t, "a")
	key, l := b.ownPausable(node.Binding{PID: 10})
	b.pauseUntilDeadline(key)
	b.renewAfterOutage()
	b.history = "" // an older replica
	b.set(l)
	require.Equal(t, ownership.Lost, b.term(key).State)
}

func TestASetThatEndsASuspendedHoldIsAppliedOnlyAfterTheKill(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.ownPausable(node.Binding{PID: 10})
	b.pauseUntilDeadline(key)
	b.advance(30 * time.Second)
	before := b.version
	b.sent = nil
	b.force(l)
	require.Equal(t, 1, b.kills)
	b.advance(2 * time.Second)
	require.Equal(t, 1, b.node.Status().Working)
	require.False(t, b.pendingMessages(releases))
	require.Equal(t, before, b.next(beats).Beat.Applied)
	b.step(node.Silent{Hold: key})
	require.Len(t, b.left, 1, "its outcome is unknown")
	require.True(t, b.pendingMessages(releases))
}

func TestOnlyWhatAPausedCommandHasStartedCountsAsPaused(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	outer, _ := b.ownPausable(node.Binding{PID: 10, Spared: "11@1"})
	nested, _ := b.ownPausable(node.Binding{PID: 20, Ancestors: "12@1 10@1"})
	spared, _ := b.ownPausable(node.Binding{PID: 30, Ancestors: "11@1 10@1"})
	stranger, _ := b.ownPausable(node.Binding{PID: 40, Ancestors: "10@2"})
	b.pauseUntilDeadline(outer)
	for key, want := range map[ownership.Key]ownership.State{outer: ownership.Uncertain, nested: ownership.Uncertain, spared: ownership.Lost, stranger: ownership.Lost} {
		require.Equal(t, want, b.term(key).State)
	}
}

func TestALostNestedHoldEndsThePausedCommandAroundIt(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	outer, listed := b.ownPausable(node.Binding{PID: 10})
	b.ownPausable(node.Binding{PID: 20, Ancestors: "10@1"})
	b.pauseUntilDeadline(outer)
	b.renewAfterOutage()
	b.set(listed)
	require.Equal(t, ownership.Lost, b.term(outer).State)
}

func TestASidecarThatMissedTheDeadlineWaitsAMomentForThePause(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	reports, _ := b.ownPausable(node.Binding{PID: 10})
	silent, _ := b.ownPausable(node.Binding{PID: 20})
	b.advance(30 * time.Second)
	b.step(node.Paused{Hold: reports, For: b.term(reports).UncertainSince})
	b.advance(2 * time.Second)
	require.Equal(t, ownership.Uncertain, b.term(reports).State)
	require.Equal(t, ownership.Lost, b.term(silent).State)
	require.Equal(t, 1, b.kills)
}

func TestASidecarThatIsLateAtTheDeadlineReadsTheReportsThatHaveCome(t *testing.T) {
	t.Parallel()
	for reported, want := range map[bool]ownership.State{true: ownership.Uncertain, false: ownership.Lost} {
		b := setupWithGrace(t, "a")
		key, _ := b.ownPausable(node.Binding{PID: 10})
		b.advance(b.cfg.Budget.UncertainAfter)
		since := b.term(key).UncertainSince
		b.advance(30 * time.Second) // in one step
		if reported {
			b.step(node.Paused{Hold: key, For: since})
		}
		b.advance(b.cfg.Budget.Margin / 4)
		require.Equal(t, want, b.term(key).State)
	}
}

func TestPolicy_OfTheClaimStaysWithoutAGrace(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, granted := b.start(), b.grant()
	b.step(granted)
	l := *granted.Answer.Lease
	l.State, l.OnUncleanEnd = lease.Live, lease.FreeAfter
	b.step(b.reply(b.next(claims), lease.Claimed, &l))
	require.Equal(t, lease.FreeAfter, b.term(key).OnUncleanEnd)

	b.version.Version++
	b.step(node.Nudged{Version: b.version})
	l.OnUncleanEnd = ""
	b.set(l)
	require.Equal(t, lease.FreeAfter, b.term(key).OnUncleanEnd)
}
