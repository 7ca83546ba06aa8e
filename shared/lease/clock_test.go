package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestFC24_ClockStepsMakeNoSecondOwnerAndNoMassLoss(t *testing.T) {
	t.Parallel()
	for _, step := range []time.Duration{time.Hour, -time.Hour, 20 * time.Second, -20 * time.Second} {
		t.Run(step.String(), func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.policy.OnUncleanEnd = lease.FreeAfter
			b.registerNodes("a", "b")
			b.acquireAndClaim("a", "L1")
			b.stepClock(step)
			for range 5 {
				b.passTimeInPause(3 * time.Second)
				b.sendHeartbeat("a", 0)
				b.sendHeartbeat("b", 0)
				b.settleScope()
				require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
			}
			b.passTimeInPause(time.Hour)
			b.sendHeartbeat("a", 0)
			b.sendHeartbeat("b", 0)
			require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code, "a lives: nothing was lost")
		})
	}
}

func TestFC101_AfterAStepTheDeadAreGivenUpWithinTheirTTL(t *testing.T) {
	t.Parallel()
	for _, step := range []time.Duration{time.Hour, -time.Hour} {
		b := setup(t)
		b.policy.OnUncleanEnd = lease.FreeAfter
		b.registerNodes("a", "b")
		b.acquireAndClaim("a", "L1")
		b.stepClock(step) // and a is dead
		b.passTimeInPause(ttl + lockDelay - time.Microsecond)
		b.sendHeartbeat("b", 0)
		require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code, step)
		require.Equal(t, lease.Wait, b.registerSession(newRegisterRequest("a", "a2", "next")).Code, step)
		b.passTimeInPause(time.Microsecond)
		b.sendHeartbeat("b", 0)
		require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code, "no hour of standstill after a step of %s", step)
	}
}

// A step below a quarter of the lock delay begins no pause. With a session at
// the longest ttl it once made a deadline look further away than any can be,
// and so as passed.
func TestFC24_StepTooSmallToBeNoticedEndsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("b")
	long := newRegisterRequest("a", "a", "a")
	long.TTL = maxTTL
	b.registerSession(long)
	e := b.acquireAndClaim("a", "L1")
	b.advanceClock(-lockDelay / 4)
	require.True(t, b.facts.Alive(b.c.Sessions["a"]))
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
	b.forceRelease(e, false)
	require.Equal(t, lease.Busy, b.acquireLease("b", "L3").Code, "nor does a drain end by it")
	require.Equal(t, lease.Draining, b.c.Leases[0].State)
}

func TestFC24_GrantIsNotUnclaimedByASmallStep(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireLease("a", "L1").Epoch
	b.advanceClock(-lockDelay / 4)
	require.Equal(t, lease.Claimed, b.claimLease("a", "L1", e).Code)
}

func TestLowerMaxTTLOfANewConfigurationEndsNoSession(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("b")
	long := newRegisterRequest("a", "a", "a")
	long.TTL = maxTTL
	b.registerSession(long)
	b.acquireAndClaim("a", "L1")
	b.facts.MaxTTL = ttl
	b.sendHeartbeat("a", 0)
	require.True(t, b.facts.Alive(b.c.Sessions["a"]))
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
}

func TestFC98_AfterACutNobodyIsGrantedBeforeTheLongestTTL(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	b.facts.Generation++
	b.facts.Pause = lease.Pause{Whole: true}
	got := b.acquireLease("a", "L1")
	require.Equal(t, lease.Busy, got.Code, "who held it in the lost history may still act")
	require.Equal(t, lease.HistoryCut, got.Reason)
	require.Equal(t, maxTTL+lockDelay, got.RetryAfter)
	b.passTimeInPause(maxTTL + lockDelay)
	b.sendHeartbeat("a", 0)
	require.Equal(t, lease.Acquired, b.acquireLease("a", "L1").Code)
}

// A store that stalls again and again after a failover would otherwise grant
// nothing for as long as it does.
func TestAPauseAfterACutDoesNotBeginTheLongestTTLAnew(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("a", "b")
	b.acquireAndClaim("a", "L1")
	b.facts.Generation++
	b.facts.Pause = lease.Pause{Whole: true}
	b.passTimeInPause(maxTTL + lockDelay - time.Second)
	b.facts.Pause.Elapsed = 0 // stalled
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
	b.passTimeInPause(time.Second)
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code, "whose heartbeats may have been lost in the stall keeps its lease")
	free := b.c
	free.Leases = nil
	_, got := lease.Acquire(b.facts, b.policy, free, lease.AcquireRequest{Session: "b", Nonce: "b", LeaseID: "L2", Purpose: lease.Work})
	require.Equal(t, lease.Acquired, got.Code, "whoever was forgotten has stopped: %s", got.Detail)
}

func TestDrainDuringAPauseWaitsForItsEnd(t *testing.T) {
	t.Parallel()
	for _, step := range []time.Duration{time.Hour, -time.Hour} {
		b := setup(t)
		b.policy.OnUncleanEnd = lease.FreeAfter
		b.registerNodes("a", "b")
		e := b.acquireAndClaim("a", "L1")
		b.stepClock(step)
		b.sendHeartbeat("b", 0)
		b.forceRelease(e, false)
		b.passTimeInPause(ttl + lockDelay - time.Microsecond)
		b.sendHeartbeat("b", 0)
		require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code, step)
		b.passTimeInPause(time.Microsecond)
		require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code, step)
	}
}

func TestFC97_SecondRestoreOfOneDumpStillComesOutHigher(t *testing.T) {
	t.Parallel()
	const dumped = epoch.Generation(40000)
	first, err := epoch.Raise(dumped, 0, start)
	require.NoError(t, err)
	require.Greater(t, first, dumped)
	second, err := epoch.Raise(dumped, 0, start.Add(5*time.Minute))
	require.NoError(t, err)
	require.Greater(t, second, first)
	witnessed, err := epoch.Raise(dumped, second, start)
	require.NoError(t, err)
	require.Greater(t, witnessed, second, "within the five minutes a receipt decides")
}

// A session that was opened under a longer max_ttl lives on with its own. After a data loss the
// scope is kept for as long as a lease of such a session may be trusted.
func TestFC98_ACutWaitsForTheLongestStoredTTL(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	b.facts.Pause = lease.Pause{Whole: true, Longest: 2 * maxTTL}
	b.passTimeInPause(maxTTL + lockDelay)
	b.sendHeartbeat("a", 0)
	a := b.acquireLease("a", "L1")
	require.Equal(t, lease.HistoryCut, a.Reason)
	require.Equal(t, maxTTL, a.RetryAfter)
	b.passTimeInPause(maxTTL)
	b.sendHeartbeat("a", 0)
	require.Equal(t, lease.Acquired, b.acquireLease("a", "L2").Code)
}

// A sidecar builds its budget on the lock delay that it is told. A replica with a lower one, or the
// next start, waits for as long.
func TestALowerLockDelayIsForNewSessionsOnly(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(b *testbed, e epoch.Epoch){
		"an expiry": func(*testbed, epoch.Epoch) {},
		"a drain":   func(b *testbed, e epoch.Epoch) { b.forceRelease(e, true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.policy.OnUncleanEnd = lease.FreeAfter
			b.registerNodes("a", "b")
			e := b.acquireAndClaim("a", "L1")
			b.facts.LockDelay, b.policy.LockDelay = time.Second, time.Second
			end(b, e)
			b.advanceClock(ttl + lockDelay - time.Microsecond)
			b.sendHeartbeat("b", 0)
			require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
			require.Equal(t, lease.Wait, b.registerSession(newRegisterRequest("a", "a2", "next")).Code)
			b.advanceClock(time.Microsecond)
			b.sendHeartbeat("b", 0)
			require.Equal(t, lease.Acquired, b.acquireLease("b", "L3").Code)
			require.Equal(t, time.Second, b.registerSession(newRegisterRequest("a", "a2", "next")).Session.LockDelay)
		})
	}
}

// A process that resumes a session, or registers again, may have a budget that needs the lock
// delay that it is told now.
func TestAHigherLockDelayIsNotedWhenASidecarIsToldOfIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	b.facts.LockDelay = 2 * lockDelay
	require.Equal(t, lease.Resumed, b.registerSession(newRegisterRequest("a", "a", "a")).Code)
	require.Equal(t, 2*lockDelay, b.c.Sessions["a"].LockDelay)

	b.facts.LockDelay = 3 * lockDelay
	next := newRegisterRequest("a", "a2", "next")
	next.Resume, next.ResumeNonce = "a", "a"
	require.Equal(t, lease.Resumed, b.registerSession(next).Code)
	require.Equal(t, 3*lockDelay, b.c.Sessions["a"].LockDelay)
}

// The times of a policy can be lowered while somebody holds or is granted the scope.
func TestShorterTimesOfANewPolicyMakeNoSecondOwner(t *testing.T) {
	t.Parallel()
	lowered := func(b *testbed) {
		b.policy.ClaimTimeout = time.Second
		b.policy.SupersedeTimeout = time.Second
		b.policy.MaxHold = time.Second
		b.advanceClock(5 * time.Second)
		b.sendHeartbeat("b", 0)
	}
	setupFree := func(t *testing.T) *testbed {
		b := setup(t)
		b.policy.OnUncleanEnd = lease.FreeAfter
		b.policy.SupersedeTimeout = 30 * time.Second
		b.policy.MaxHold = time.Hour
		b.registerNodes("a", "b")
		return b
	}
	t.Run("a holder", func(t *testing.T) {
		t.Parallel()
		b := setupFree(t)
		b.acquireAndClaim("a", "L1")
		b.applyChange(b.facts.Supersede(b.policy, b.c, b.c.Leases[0], "run/next"), lease.Answer{})
		lowered(b)
		require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
		require.Equal(t, lease.Draining, b.c.Leases[0].State)
		b.advanceClock(ttl + lockDelay - 5*time.Second - time.Microsecond)
		b.sendHeartbeat("b", 0)
		require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
	})
	t.Run("a grant", func(t *testing.T) {
		t.Parallel()
		b := setupFree(t)
		granted := b.acquireLease("a", "L1")
		lowered(b)
		require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
		require.NotEqual(t, lease.Claimed, b.claimLease("a", "L1", granted.Epoch).Code)
	})
}
