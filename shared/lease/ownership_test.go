package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestI1_SecondRequestFindsTheScopeBusyAndLearnsWho(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	e := b.acquireAndClaim("a", "L1")
	got := b.acquireLease("b", "L2")
	require.Equal(t, lease.Busy, got.Code)
	require.Equal(t, "L1", got.Holder.Lease)
	require.Equal(t, lease.Holder{Kind: lease.HolderController, ID: "deployer-a"}, got.Holder.Holder)
	require.Equal(t, e, got.Holder.Epoch)
	require.Equal(t, "a", got.Holder.Node)
	require.True(t, got.Holder.Alive)
	require.Equal(t, ttl, got.Holder.ExpiresIn)
	require.Equal(t, ttl+lockDelay, got.RetryAfter)
	require.Len(t, b.c.Leases, 1)
}

func TestI2_ValidateRefusesTwoHoldersAndFallingEpochs(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	e := b.acquireAndClaim("a", "L1")
	held := b.c.Leases[0]
	above := held
	above.ID = "L2"
	above.Session = "b"
	above.Node = "b"
	above.State = lease.Granted
	above.Epoch = e + 1
	raised, fallen := b.c.Scope, b.c.Scope
	raised.Epoch, fallen.Epoch = e+1, e-1
	back := held
	renamed := held
	unexplained := held
	back.State = lease.Granted
	renamed.Session = "b"
	unexplained.State = lease.Ended
	for name, ch := range map[string]lease.Change{
		"both hold slot 0":     {Scope: &raised, Leases: []lease.Lease{above}},
		"epoch falls":          {Scope: &fallen},
		"state goes back":      {Leases: []lease.Lease{back}},
		"identity changed":     {Leases: []lease.Lease{renamed}},
		"without a reason":     {Leases: []lease.Lease{unexplained}},
		"(I2)":                 {Leases: []lease.Lease{{ID: "L3", State: lease.Granted, Epoch: e, Session: "a"}}},
		"stays at set version": {Leases: []lease.Lease{asExpired(held)}},
	} {
		_, err := lease.Validate(b.c, ch)
		require.ErrorContains(t, err, name)
	}
}

func asExpired(l lease.Lease) lease.Lease {
	l.State, l.EndReason = lease.Ended, lease.Expired
	return l
}

// Every way in which a scope can change hands; the next owner's epoch is
// above, and so is what is issued in between.
//
// Field case FC-04: One kind of transition did not raise the epoch, and leases overlapped
// (https://github.com/cockroachdb/cockroach/issues/101836).
// Here: Every change of ownership raises the epoch, whichever path it takes.
func TestFC04_EveryChangeOfOwnershipRaisesTheEpoch(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*testbed, epoch.Epoch){
		"release":     func(b *testbed, e epoch.Epoch) { b.releaseLease("a", "L1", e, lease.Released, 0) },
		"unknown":     func(b *testbed, e epoch.Epoch) { b.releaseLease("a", "L1", e, lease.Released, 2) },
		"caller gone": func(b *testbed, e epoch.Epoch) { b.releaseLease("a", "L1", e, lease.CallerGone, 0) },
		"expiry":      func(b *testbed, _ epoch.Epoch) { b.advanceClock(ttl + lockDelay); b.sendHeartbeat("b", 0) },
		"close": func(b *testbed, _ epoch.Epoch) {
			b.applyChange(lease.Close(b.facts, b.c.Sessions["a"], "a"))
		},
		"force and applied": func(b *testbed, e epoch.Epoch) { b.forceRelease(e, false); b.sendHeartbeat("a", 0) },
		"force and receipt": func(b *testbed, e epoch.Epoch) {
			b.forceRelease(e, false)
			b.releaseLease("a", "L1", e, lease.Released, 0)
		},
		"force and time": func(b *testbed, e epoch.Epoch) {
			b.forceRelease(e, false)
			b.advanceClock(ttl + lockDelay)
			b.sendHeartbeat("a", 1)
			b.sendHeartbeat("b", 0)
		},
		"max hold": func(b *testbed, _ epoch.Epoch) {
			b.advanceClock(10 * time.Second)
			b.settleScope()
			b.sendHeartbeat("a", 0)
			b.sendHeartbeat("b", 0)
		},
		"session replaced": func(b *testbed, _ epoch.Epoch) {
			b.advanceClock(ttl + lockDelay)
			b.registerSession(newRegisterRequest("a", "a2", "other"))
			b.sendHeartbeat("b", 0)
		},
		"generation raised": func(b *testbed, e epoch.Epoch) {
			b.facts.Generation++
			b.releaseLease("a", "L1", e, lease.Released, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.policy.OnUncleanEnd = lease.FreeAfter
			if name == "max hold" {
				b.policy.MaxHold = 10 * time.Second
			}
			b.registerNodes("a", "b")
			first := b.acquireAndClaim("a", "L1")
			leave(b, first)
			issued := b.c.Scope.Epoch
			require.GreaterOrEqual(t, issued, first)
			second := b.acquireAndClaim("b", "L2")
			require.Greater(t, second, issued)
			require.Equal(t, b.facts.Generation, second.Generation())
			require.Contains(t, b.ended, "L1")
		})
	}
}

func TestI3_WhatNamesAnOlderTermChangesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd, b.policy.MaxHold = lease.FreeAfter, time.Hour
	b.registerNodes("a", "b")
	old := b.acquireAndClaim("a", "L1")
	b.advanceClock(ttl + lockDelay)
	b.sendHeartbeat("b", 0)
	b.acquireAndClaim("b", "L2")
	b.sendHeartbeat("a", 0) // alive again, and a stranger to the scope
	before := b.c

	require.Equal(t, lease.AlreadyEnded, b.releaseLease("a", "L1", old, lease.Released, 0).Code)
	require.Equal(t, lease.Lost, b.claimLease("a", "L1", old).Code)
	require.Equal(t, lease.Lost, b.applyChange(lease.Renew(b.facts, b.policy, b.c, b.leaseRef("a", "L1", old), time.Minute)).Code)
	require.Equal(t, lease.WrongEpoch, b.forceRelease(old, true).Reason)
	stolen := b.leaseRef("a", "L2", b.c.Scope.Epoch)
	require.Equal(t, lease.Lost, b.applyChange(lease.Claim(b.facts, b.policy, b.c, stolen)).Code, "another session's lease")
	require.Equal(t, before, b.c)
}

// Field case FC-02: A late renewal created the lock again or stole it back, because renewal was an upsert
// (https://github.com/openbao/openbao/issues/2100, https://github.com/leandromoreira/redlock-rb/issues/36).
// Here: Renewal is a conditional update of exactly one session. Only a request for a scope creates a lease.
func TestFC02_LateRenewalCannotStealBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("a", "b")
	b.acquireAndClaim("a", "L1")
	b.advanceClock(ttl + lockDelay)
	b.sendHeartbeat("b", 0)
	taken := b.acquireAndClaim("b", "L2")
	got := b.sendHeartbeat("a", 0)
	require.Equal(t, lease.Renewed, got.Code, "the session lives again")
	require.Len(t, b.c.Leases, 1, "what somebody ended stays ended")
	require.Equal(t, "L2", b.c.Leases[0].ID)
	require.Equal(t, taken, b.c.Scope.Epoch)
	require.Equal(t, lease.Expired, b.ended["L1"].EndReason)
	require.Equal(t, uint64(3), got.Version.Version, "and the sidecar is told that its set changed")
}

func TestFC02_HeartbeatCreatesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	s := b.c.Sessions["a"]
	_, got := lease.Heartbeat(b.facts, s, lease.Beat{Session: "a", Nonce: "of another process"})
	require.Equal(t, lease.WrongNonce, got.Reason)
	s.End = lease.SessionReplaced
	after, got := lease.Heartbeat(b.facts, s, lease.Beat{Session: "a", Nonce: "a"})
	require.Equal(t, lease.SessionEnded, got.Reason)
	require.Equal(t, s, after)
}

// Field case FC-03: The token changed with each heartbeat, so one lost response lost the lock
// (https://github.com/cirello-io/dynamolock/issues/280).
// Here: Renewal is idempotent and never changes the epoch. Lost responses cost nothing.
func TestFC03_RenewalIsIdempotentAndKeepsTheEpoch(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.MaxHold = time.Minute
	b.registerNodes("a")
	e := b.acquireAndClaim("a", "L1")
	for range 10 { // ten answers lost in a row
		b.advanceClock(5 * time.Second)
		require.Equal(t, lease.Renewed, b.sendHeartbeat("a", 0).Code)
		got := b.applyChange(lease.Renew(b.facts, b.policy, b.c, b.leaseRef("a", "L1", e), 20*time.Second))
		require.Equal(t, lease.Renewed, got.Code)
		require.Equal(t, e, got.Epoch)
	}
	require.Equal(t, e, b.c.Scope.Epoch)
	until := b.c.Leases[0].MaxUntil
	require.Equal(t, b.c.Leases[0].AcquiredAt.Add(time.Minute), until, "never beyond the policy's longest hold")
	b.applyChange(lease.Renew(b.facts, b.policy, b.c, b.leaseRef("a", "L1", e), time.Second))
	require.Equal(t, until, b.c.Leases[0].MaxUntil, "a delayed renewal shortens nothing")
}

func TestFC08_ExpiredLeaseBlocksNobodyWithoutASweeper(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("a", "b")
	b.acquireAndClaim("a", "L1")
	b.advanceClock(ttl + lockDelay - time.Microsecond)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code, "not before the lock delay is over")
	b.advanceClock(time.Microsecond)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
}

// Field case FC-10: A repeated unlock deleted a newer lock of the same session
// (https://github.com/etcd-io/etcd/issues/22082).
// Here: A release names lease and epoch. A retry for an old lease changes nothing and says so.
func TestFC10_ReleaseOfAnOldLeaseLeavesTheNewOne(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	old := b.acquireAndClaim("a", "L1")
	require.Equal(t, lease.Done, b.releaseLease("a", "L1", old, lease.Released, 0).Code)
	fresh := b.acquireAndClaim("a", "L2")
	for range 3 {
		got := b.releaseLease("a", "L1", old, lease.Released, 0)
		require.Equal(t, lease.AlreadyEnded, got.Code)
		require.Contains(t, got.Detail, "L1")
	}
	require.Equal(t, lease.AlreadyEnded, b.releaseLease("a", "L2", old, lease.Released, 0).Code, "the epoch counts too")
	require.Equal(t, lease.Live, b.c.Leases[0].State)
	require.Equal(t, fresh, b.c.Leases[0].Epoch)
}

func TestFC15_UnclaimedGrantGoesBackAsFree(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	e := b.acquireLease("a", "L1").Epoch
	b.advanceClock(b.policy.ClaimTimeout + lockDelay)
	b.sendHeartbeat("a", 0)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code, "free whatever the policy: nothing ran under it")
	require.Equal(t, lease.Unclaimed, b.ended["L1"].EndReason)
	require.Equal(t, lease.Lost, b.claimLease("a", "L1", e).Code)
}

func TestFC92_ReplayedAndLateClaimsExtendNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireLease("a", "L1").Epoch
	first := b.claimLease("a", "L1", e)
	require.Equal(t, ttl, first.Remaining)
	b.advanceClock(4 * time.Second)
	again := b.claimLease("a", "L1", e)
	require.Equal(t, lease.Claimed, again.Code)
	require.Equal(t, ttl-4*time.Second, again.Remaining, "a claim renews nothing")
	require.Equal(t, first.Version, again.Version)
	b.releaseLease("a", "L1", e, lease.Released, 0)
	require.Equal(t, lease.Lost, b.claimLease("a", "L1", e).Code)
	require.Zero(t, b.acquireLease("a", "L2").Remaining, "a grant carries no duration")
}

// Field case FC-100: An expiry that nobody recorded freed units. A late heartbeat revived the lease, and the scope was
// over its capacity.
// Here: The transaction that acts on an expiry also ends the lease.
func TestFC100_WhoActsOnAnExpiryEndsIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("a", "b")
	b.acquireAndClaim("a", "L1")
	b.advanceClock(ttl + lockDelay)
	b.sendHeartbeat("b", 0)
	b.acquireLease("b", "L2")
	require.Equal(t, lease.Expired, b.ended["L1"].EndReason, "in the same Change as the grant")
	b.sendHeartbeat("a", 0)
	require.Len(t, b.c.Leases, 1)
}

func TestExpiredSessionThatNobodyActedUponLivesOn(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireAndClaim("a", "L1")
	b.advanceClock(ttl + time.Hour)
	require.Equal(t, lease.SessionExpired, b.claimLease("a", "L1", e).Reason, "it needs a heartbeat first")
	b.sendHeartbeat("a", 0)
	require.Equal(t, lease.Claimed, b.claimLease("a", "L1", e).Code)
}
