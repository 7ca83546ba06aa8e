package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// shortPause leaves the hard deadline ahead, and longPause does not.
const (
	shortPause = 3 * time.Second
	longPause  = time.Hour
)

func (b *testBed) raiseAlarm(missed time.Duration) {
	b.now.Missed += missed
	b.advanceClock(time.Millisecond)
}

func (b *testBed) mayBePaused(key ownership.Key) bool { return b.currentTerm(key).MayBePaused }

func TestAlarm_MovesNoDeadlineAndEndsWithTheNextHeartbeat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	want := b.currentTerm(key)
	b.raiseAlarm(shortPause)

	want.MayBePaused = true
	want.Reason = ownership.ClockEvent
	want.Detail = "the machine was paused, or its hardware clock was set"
	require.Equal(t, want, b.currentTerm(key), "it is still owned, so that no caller gives up")
	require.Contains(t, b.node.Status().Detail, "writes wait for the next heartbeat")

	b.renewSession()
	require.False(t, b.mayBePaused(key))
	require.Empty(t, b.node.Status().Detail)
}

func TestAlarm_IsShownAsUncertainToACallerThatCanPauseItsCommand(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: "deploy", Supervised: true}})
	b.raiseAlarm(shortPause)
	require.Equal(t, ownership.Uncertain, b.currentTerm(key).State)
	b.renewSession()
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
}

func TestAlarm_OutlastsHeartbeatsFromBeforeIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	var late []node.Reply
	for range 4 { // each fails for the node, and is renewed by a slow authority
		b.awaitNewHeartbeat()
		m := b.takeMessage(isHeartbeat)
		b.applyEvent(node.Reply{To: m, Answer: lease.Answer{Code: lease.Provisional, Remaining: b.cfg.Budget.TTL}})
		late = append(late, b.newReply(m, lease.Renewed, nil))
	}
	b.raiseAlarm(shortPause)
	for _, r := range late {
		b.applyEvent(r)
		require.True(t, b.mayBePaused(key))
	}
	require.False(t, b.node.Status().IgnoresWitness, "one alarm has overtaken them all")
	b.renewSession()
	require.False(t, b.mayBePaused(key))
}

// The gate ends a stall by that time, and the machine may have been paused before the response came.
func TestTrust_IsRenewedAtTheSendingOfAHeartbeat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.acquireHold()
	b.awaitNewHeartbeat()
	m := b.takeMessage(isHeartbeat)
	b.advanceClock(time.Millisecond)
	work := b.node.Step(b.now, b.newReply(m, lease.Renewed, nil))
	require.Equal(t, m.SentAt, work.Trust.RenewedAt)
}

// A fetch does not renew the session. The trust from before the pause would count for too long.
func TestAlarm_OutlastsASetWithLessTimeThanIsTrusted(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.raiseAlarm(shortPause)
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	set := node.Set{Version: b.version, Remaining: b.cfg.Budget.TTL - shortPause, Leases: []node.SetLease{{Lease: l, OwnRemaining: -1}}}
	b.applyEvent(node.Reply{To: b.takeMessage(isFetch), Set: set})
	require.True(t, b.mayBePaused(key))
	b.renewSession()
	require.False(t, b.mayBePaused(key))
}

func TestAlarm_NeedsTheHistoryTokenIfTheDeadlineMayHavePassed(t *testing.T) {
	t.Parallel()
	for token, want := range map[string]ownership.State{"": ownership.Owned, "after a data loss": ownership.Lost} {
		t.Run(string(want), func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, l := b.acquireHold()
			b.advanceClock(2 * time.Second)
			b.raiseAlarm(b.cfg.Budget.HardDeadline() - time.Second)
			b.renewSession()
			require.True(t, b.mayBePaused(key))
			require.Equal(t, b.now.Boot.Add(b.cfg.Budget.HardDeadline()), b.currentTerm(key).Deadline, "a slow set ends no hold")
			b.history = token
			b.deliverSet(l)
			require.Equal(t, want, b.currentTerm(key).State)
			require.False(t, b.mayBePaused(key) && want == ownership.Owned)
		})
	}
}

func TestAlarm_PreventsAReclaimOnlyIfTheDeadlineMayHavePassed(t *testing.T) {
	t.Parallel()
	for missed, isReclaimed := range map[time.Duration]bool{shortPause: true, longPause: false} {
		t.Run(missed.String(), func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			_, l := b.acquireHold()
			b.raiseAlarm(missed)
			b.failOver(l)
			require.Equal(t, isReclaimed, b.hasPending(isReclaim))
		})
	}
}

func TestAlarm_OfAnIdleNodeOnlyDelaysTheNextGrant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.False(t, b.node.NeedsWitness(node.Tick{}))
	require.True(t, b.node.NeedsWitness(node.Start{}))
	b.raiseAlarm(longPause)
	require.Empty(t, b.node.Status().Detail)

	key := b.startRequest()
	require.True(t, b.node.NeedsWitness(node.Tick{}))
	granted := b.newGrant()
	b.applyEvent(granted)
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, granted.Answer.Lease))
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
	b.renewSession()
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)

	b.releaseHold(key)
	require.False(t, b.node.NeedsWitness(node.Tick{}))
}

func TestAlarm_SendsARequestForADelegatedScopeToTheAuthority(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.obtainDelegation()
	require.True(t, b.node.NeedsWitness(node.Tick{}))
	b.raiseAlarm(shortPause)
	key := b.startRequest()
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
	require.True(t, b.hasPending(isAcquire))
}

func TestNeedsWitness_IgnoresAHoldThatIsOnlyRemembered(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.forceRelease(l)
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.Done, &lease.Lease{}))
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)
	require.False(t, b.node.NeedsWitness(node.Tick{}))
}

func TestAlarms_AreIgnoredAfterOvertakingThreeHeartbeatsUntilTheClockIsSteady(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	b.raiseAlarm(time.Second)
	for range 3 {
		require.True(t, b.mayBePaused(key))
		b.raiseAlarm(time.Second)
		b.renewSession()
	}
	require.False(t, b.mayBePaused(key))
	require.True(t, b.node.Status().IgnoresWitness)

	runFor := func(d time.Duration) {
		for end := b.now.Boot.Add(d); b.now.Boot.Before(end); b.renewSession() {
			b.advanceClock(b.cfg.Budget.Interval)
		}
	}
	for range 3 {
		runFor(50 * time.Second)
		b.raiseAlarm(longPause)
		require.False(t, b.mayBePaused(key))
	}
	runFor(time.Minute)
	require.False(t, b.node.Status().IgnoresWitness)
	b.raiseAlarm(shortPause)
	require.True(t, b.mayBePaused(key))
}

func TestAlarms_CauseNoFloodOfHeartbeatsInAnOutage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	b.raiseAlarm(time.Second)
	b.applyEvent(node.Reply{To: b.takeMessage(isHeartbeat), Err: errors.New("connection refused")})
	for range 100 {
		b.raiseAlarm(time.Second)
	}
	require.False(t, b.hasPending(isHeartbeat))
	require.True(t, b.mayBePaused(key), "only a heartbeat that has succeeded is overtaken")
}
