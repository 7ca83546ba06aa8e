package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func newResumeRequest(of lease.Session, nonce string) lease.RegisterRequest {
	r := newRegisterRequest(of.Node, "fresh-"+nonce, nonce)
	r.Resume, r.ResumeNonce = of.ID, of.Nonce
	return r
}

// Field case FC-06: Two replicas with the same host name were both leader
// (https://github.com/kubernetes/kubernetes/issues/61151, https://github.com/kube-vip/kube-vip/issues/663).
// Here: A node is its certificate and the nonce of its process. A second live instance is reported as a conflict and
// takes nothing over.
func TestFC06_SecondLiveInstanceIsAConflictNotATakeover(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireAndClaim("a", "L1")
	second := newRegisterRequest("a", "a2", "second")
	got := b.registerSession(second)
	require.Equal(t, lease.Wait, got.Code)
	require.Equal(t, lease.NodeConflict, got.Reason)
	require.Equal(t, ttl+lockDelay, got.RetryAfter)
	require.Contains(t, got.Detail, "node a")
	for range 4 { // the first one lives on: the second one waits for ever
		b.advanceClock(ttl)
		b.sendHeartbeat("a", 0)
		require.Equal(t, lease.Wait, b.registerSession(second).Code)
	}
	require.Equal(t, lease.Claimed, b.claimLease("a", "L1", e).Code)
	b.advanceClock(ttl + lockDelay)
	require.Equal(t, lease.Registered, b.registerSession(second).Code)
	require.Equal(t, lease.SessionReplaced, b.c.Sessions["a"].End)
	_, late := lease.Heartbeat(b.facts, b.c.Sessions["a"], lease.Beat{Session: "a", Nonce: "a"})
	require.Equal(t, lease.SessionEnded, late.Reason)
}

func TestFC99_ResumeNeedsTheSameBootAndTheSameLockedFile(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*lease.RegisterRequest){
		"copied directory": func(r *lease.RegisterRequest) { r.LockFile.Inode++ },
		"other device":     func(r *lease.RegisterRequest) { r.LockFile.Device++ },
		"reboot":           func(r *lease.RegisterRequest) { r.BootID = "next" },
		"older copy":       func(r *lease.RegisterRequest) { r.ResumeNonce = "before" },
		"damaged cache":    func(r *lease.RegisterRequest) { r.Resume = "" },
		"other ttl":        func(r *lease.RegisterRequest) { r.TTL = 2 * ttl },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.registerNodes("a")
			r := newResumeRequest(b.c.Sessions["a"], "second")
			change(&r)
			require.Equal(t, lease.Wait, b.registerSession(r).Code)
			require.Equal(t, "a", b.c.Sessions["a"].Nonce)
			b.advanceClock(ttl + lockDelay)
			require.Equal(t, lease.Registered, b.registerSession(r).Code)
		})
	}
}

// A process that dies before it hears the answer leaves its nonce to the next
// one there, and to nobody else.
func TestFC104_ARegistrationThatNobodyHeardIsTheNextProcesss(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*lease.RegisterRequest)
		want   lease.Code
	}{
		"the next process": {func(*lease.RegisterRequest) {}, lease.Resumed},
		"copied directory": {func(r *lease.RegisterRequest) { r.LockFile.Inode++ }, lease.Wait},
		"reboot":           {func(r *lease.RegisterRequest) { r.BootID = "next" }, lease.Wait},
		"other ttl":        {func(r *lease.RegisterRequest) { r.TTL = 2 * ttl }, lease.Wait},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.registerNodes("a")
			e := b.acquireAndClaim("a", "L1")
			require.Equal(t, lease.Resumed, b.registerSession(newResumeRequest(b.c.Sessions["a"], "second")).Code) // and dies
			next := newRegisterRequest("a", "a3", "second")
			next.Resume, next.ResumeNonce = "a", "a" // all that was stored
			c.change(&next)
			require.Equal(t, c.want, b.registerSession(next).Code)
			if c.want == lease.Resumed {
				require.Equal(t, lease.Claimed, b.applyChange(lease.Claim(b.facts, b.policy, b.c, lease.Ref{Session: "a", Nonce: "second", Lease: "L1", Epoch: e})).Code)
			}
		})
	}
}

func TestFC99_NoLockFileProvesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first := newRegisterRequest("a", "a", "a")
	first.LockFile = lease.LockFile{}
	b.registerSession(first)
	again := newResumeRequest(b.c.Sessions["a"], "second")
	again.LockFile = lease.LockFile{}
	require.Equal(t, lease.Wait, b.registerSession(again).Code)
}

func TestResumeKeepsTheLeasesAndSilencesTheFormerProcess(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireAndClaim("a", "L1")
	b.sendHeartbeat("a", 0)
	r := newResumeRequest(b.c.Sessions["a"], "second")
	got := b.registerSession(r)
	require.Equal(t, lease.Resumed, got.Code)
	require.Equal(t, "a", got.Session.ID)
	require.Zero(t, b.c.Sessions["a"].Applied, "the new process has applied nothing")
	require.Equal(t, lease.Resumed, b.registerSession(r).Code, "a repeat is answered alike")

	old := lease.Ref{Session: "a", Nonce: "a", Lease: "L1", Epoch: e}
	_, a := lease.Release(b.facts, b.policy, b.c, lease.ReleaseRequest{Ref: old, Why: lease.Released})
	require.Equal(t, lease.WrongNonce, a.Reason)
	_, a = lease.Claim(b.facts, b.policy, b.c, old)
	require.Equal(t, lease.WrongNonce, a.Reason)
	_, a = lease.Close(b.facts, b.c.Sessions["a"], "a")
	require.Equal(t, lease.WrongNonce, a.Reason)
	require.Equal(t, lease.Claimed, b.claimLease("a", "L1", e).Code, "same epoch, new process")
	late := newResumeRequest(lease.Session{ID: "a", Node: "a", Nonce: "a"}, "third")
	require.Equal(t, lease.Wait, b.registerSession(late).Code, "a nonce is resumed once")
}

func TestResumeWhileALeaseDrains(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("a", "b")
	e := b.acquireAndClaim("a", "L1")
	b.forceRelease(e, false)
	require.Equal(t, lease.Resumed, b.registerSession(newResumeRequest(b.c.Sessions["a"], "second")).Code)
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code, "the new process has not said anything yet")
	b.sendHeartbeat("a", 0)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L3").Code)
}

func TestSessionReplacedWhileALeaseDrains(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd, b.policy.LockDelay = lease.FreeAfter, 20*time.Second
	b.registerNodes("a", "b")
	b.forceRelease(b.acquireAndClaim("a", "L1"), false)
	b.advanceClock(ttl + lockDelay)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Registered, b.registerSession(newRegisterRequest("a", "a2", "other")).Code)
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code, "the scope's own lock delay holds on")
	b.advanceClock(20*time.Second - lockDelay)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L3").Code)
	require.Equal(t, lease.ForceReleased, b.ended["L1"].EndReason, "the first reason stands")
}

func TestTTLOfTheSessionMustLieInsideTheScopesBounds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	b.policy.MaxTTL = ttl - time.Second
	got := b.acquireLease("a", "L1")
	require.Equal(t, lease.TTLOutOfBounds, got.Reason)
	require.Equal(t, "session ttl 15s: the scope allows 2s to 14s", got.Detail)
}

func TestCloseMakesEverythingFreeAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.OnUncleanEnd = lease.FreeAfter
	b.registerNodes("a", "b")
	b.acquireAndClaim("a", "L1")
	require.Equal(t, lease.Done, b.applyChange(lease.Close(b.facts, b.c.Sessions["a"], "a")).Code)
	require.Equal(t, lease.AlreadyEnded, b.applyChange(lease.Close(b.facts, b.c.Sessions["a"], "a")).Code)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
	require.Contains(t, b.ended["L1"].EndDetail, "closed before the lease was released")
	require.Equal(t, lease.Registered, b.registerSession(newRegisterRequest("a", "a2", "next")).Code, "and the node may come back at once")
}
