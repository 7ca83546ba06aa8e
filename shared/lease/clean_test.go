package lease_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// setupDevice returns a scope with the policy clean, and the nodes a and b.
func setupDevice(t *testing.T) *testbed {
	b := setup(t)
	b.policy.OnUncleanEnd = lease.CleanAfter
	b.registerNodes("a", "b")
	return b
}

func (b *testbed) releaseAfterReset(session, id string, e epoch.Epoch, unknown int, failed string) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.Cleaned(b.facts, b.policy, b.c, lease.CleanedRequest{
		Failed:     failed,
		Ref:        b.leaseRef(session, id, e),
		Why:        lease.Released,
		Quiescence: lease.Quiescence{Unknown: unknown},
	}))
}

func (b *testbed) acquireToClean(session, id string) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.Acquire(b.facts, b.policy, b.c, lease.AcquireRequest{
		Session: session,
		Nonce:   session,
		LeaseID: id,
		Holder:  lease.Holder{Kind: lease.HolderController, ID: "reset"},
		Purpose: lease.Clean,
	}))
}

// TestFC82_TheHoldersOwnSessionCleansBeforeItReleases: same lease, same epoch;
// what it did not know the outcome of was undone with the rest.
func TestFC82_TheHoldersOwnSessionCleansBeforeItReleases(t *testing.T) {
	t.Parallel()
	b := setupDevice(t)
	e := b.acquireAndClaim("a", "L1")
	require.Equal(t, lease.Busy, b.acquireLease("b", "L2").Code)
	a := b.releaseAfterReset("a", "L1", e, 2, "")
	require.Equal(t, lease.Done, a.Code)
	require.False(t, a.Lease.Unsettled)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Equal(t, lease.AlreadyEnded, b.releaseAfterReset("a", "L1", e, 2, "").Code)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
}

// TestFC82_AfterAnyOtherEndItIsResetUnderANewEpoch, whoever does it and
// whatever the former holder's node says of its calls.
func TestFC82_AfterAnyOtherEndItIsResetUnderANewEpoch(t *testing.T) {
	t.Parallel()
	b := setupDevice(t)
	e := b.acquireAndClaim("a", "L1")
	b.releaseLease("a", "L1", e, lease.CallerGone, 0)
	require.Equal(t, lease.ScopeBlocked, b.acquireLease("b", "L2").Reason)
	require.Equal(t, lease.Done, b.accountForLease("a", "L1", e, 0).Code)
	require.Equal(t, lease.ScopeBlocked, b.acquireLease("b", "L2").Reason, "an account is no reset")

	b.c.Evidence = []lease.Evidence{{Effect: effect.Effect{ID: "E1", Lease: "L1", State: effect.Unknown}, Node: "a"}}
	a := b.acquireToClean("b", "L3")
	require.Equal(t, lease.Acquired, a.Code)
	require.Greater(t, a.Epoch, e)
	require.Equal(t, lease.Claimed, b.claimLease("b", "L3", a.Epoch).Code)
	require.Equal(t, lease.ScopeBlocked, b.acquireLease("a", "L4").Reason, "while it is being cleaned")
	require.Equal(t, lease.Done, b.releaseAfterReset("b", "L3", a.Epoch, 0, "").Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Empty(t, b.c.Evidence)
	require.Equal(t, lease.NotBlocked, b.acquireToClean("b", "L5").Reason, "somebody else was faster")
	require.Equal(t, lease.Acquired, b.acquireLease("a", "L6").Code)
}

// TestFC82_AHookThatFailsPutsTheDeviceIntoQuarantine, with its note.
func TestFC82_AHookThatFailsPutsTheDeviceIntoQuarantine(t *testing.T) {
	t.Parallel()
	b := setupDevice(t)
	require.Equal(t, lease.Done, b.releaseAfterReset("a", "L1", b.acquireAndClaim("a", "L1"), 0, "timed out after 30s").Code)
	require.Equal(t, lease.Quarantined, b.c.Scope.State)
	require.Equal(t, "the reset hook on node a failed: timed out after 30s", b.c.Scope.Reason)
	require.Equal(t, lease.ScopeQuarantined, b.acquireLease("b", "L2").Reason)
	require.Equal(t, lease.ScopeQuarantined, b.acquireToClean("b", "L3").Reason, "nobody tries for ever")
}

// TestFC98_AHookDoesNotHideAForgottenHolder: after a data loss somebody
// else may be at the device, unless the lease to clean came after it.
func TestFC98_AHookDoesNotHideAForgottenHolder(t *testing.T) {
	t.Parallel()
	b := setupDevice(t)
	e := b.acquireAndClaim("a", "L1")
	b.applyChange(b.facts.Forget(b.policy, b.c, "cut"), lease.Answer{})
	b.releaseAfterReset("a", "L1", e, 0, "")
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	a := b.acquireToClean("b", "L2")
	b.claimLease("b", "L2", a.Epoch)
	b.releaseAfterReset("b", "L2", a.Epoch, 0, "")
	require.Equal(t, lease.Open, b.c.Scope.State)
}

// Two nodes hold one unit of a pool each. Node a dies in the middle of a call, and node b
// releases its unit after its reset hook has run. Nobody has checked what a left behind, so
// the pool stays closed and the call of a stays unknown.
func TestI6_ANeighboursResetLeavesAnUnknownCallAlone(t *testing.T) {
	t.Parallel()
	for _, policy := range []lease.OnUncleanEnd{lease.CleanAfter, lease.ReconcileAfter} {
		b := setup(t)
		b.policy.Requirement = lease.Capacity
		b.policy.Capacity = 2
		b.policy.OnUncleanEnd = policy
		b.registerNodes("a", "b", "c")
		b.acquireAndClaim("a", "L1")
		e := b.acquireAndClaim("b", "L2")
		b.passTimeWithHeartbeats(ttl+lockDelay+time.Second, "b", "c") // a is silent
		b.settleScope()
		b.c.Evidence = []lease.Evidence{{Node: "a", Effect: effect.Effect{ID: "E1", Lease: "L1", State: effect.Started}}}
		a := b.releaseAfterReset("b", "L2", e, 1, "")
		require.Equal(t, lease.Done, a.Code)
		require.False(t, a.Lease.Unsettled, "the hook has undone what b left")
		require.Len(t, b.c.Unsettled, 1, string(policy))
		require.Len(t, b.c.Evidence, 1, string(policy))
		require.Equal(t, lease.ScopeBlocked, b.acquireLease("c", "L3").Reason, string(policy))
	}
}

// A parallel job takes no unit, so it can run while the scope is being reset. When its node
// dies then, the scope stays closed until the next reset.
func TestI6_AResetLeavesAParallelJobAloneThatDiedBesideIt(t *testing.T) {
	t.Parallel()
	b := setupDevice(t)
	b.registerNodes("c")
	b.policy.Requirement = lease.None
	b.acquireAndClaim("c", "L1")
	b.releaseLease("a", "L2", b.acquireAndClaim("a", "L2"), lease.CallerGone, 0)
	reset := b.acquireToClean("b", "L3")
	require.Equal(t, lease.Claimed, b.claimLease("b", "L3", reset.Epoch).Code)
	b.passTimeWithHeartbeats(ttl+lockDelay+time.Second, "b") // c is silent
	b.settleScope()
	require.Equal(t, lease.Done, b.releaseAfterReset("b", "L3", reset.Epoch, 0, "").Code)
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	again := b.acquireToClean("b", "L4")
	require.Equal(t, lease.Claimed, b.claimLease("b", "L4", again.Epoch).Code)
	require.Equal(t, lease.Done, b.releaseAfterReset("b", "L4", again.Epoch, 0, "").Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
}

// TestFC82_RandomStepsNeverGiveOutADirtyDevice keeps its own account of who
// left the device, or a unit of a pool of two, how.
func TestFC82_RandomStepsNeverGiveOutADirtyDevice(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		w := &deviceWalker{testbed: setupDevice(t), ran: map[string]bool{}, dirty: map[string]bool{}}
		if rapid.Bool().Draw(r, "pool") {
			w.policy.Requirement, w.policy.Capacity = lease.Capacity, 2
		}
		ends := func(f func(r *rapid.T, l lease.Lease)) func(*rapid.T) {
			return func(r *rapid.T) { w.actOnRandomLease(r, f) }
		}
		r.Repeat(map[string]func(*rapid.T){
			"work": func(r *rapid.T) {
				if w.acquireOnRandomNode(r, w.acquireLease) {
					require.Empty(r, w.dirty, "given out dirty")
				}
			},
			"clean": func(r *rapid.T) { w.acquireOnRandomNode(r, w.acquireToClean) },
			"claim": ends(func(_ *rapid.T, l lease.Lease) {
				if w.claimLease(l.Session, l.ID, l.Epoch).Code == lease.Claimed {
					w.ran[l.ID] = true
				}
			}),
			"release": ends(func(r *rapid.T, l lease.Lease) {
				why := rapid.SampledFrom([]lease.EndReason{lease.Released, lease.CallerGone}).Draw(r, "why")
				w.releaseLease(l.Session, l.ID, l.Epoch, why, rapid.IntRange(0, 1).Draw(r, "unknown"))
			}),
			"cleaned": ends(func(r *rapid.T, l lease.Lease) {
				failed := rapid.SampledFrom([]string{"", "", "", "no answer"}).Draw(r, "failed")
				if w.releaseAfterReset(l.Session, l.ID, l.Epoch, rapid.IntRange(0, 1).Draw(r, "unknown"), failed).Code == lease.Done && failed == "" {
					delete(w.ran, l.ID)
					if l.Purpose == lease.Clean { // nobody worked beside it
						clear(w.dirty)
					}
				}
			}),
			"account": ends(func(_ *rapid.T, l lease.Lease) {
				if w.accountForLease(l.Node, l.ID, l.Epoch, 0).Code == lease.Done && l.EndReason == lease.Released {
					delete(w.dirty, l.ID) // every call was answered, and then he gave it back
				}
			}),
			"force": ends(func(_ *rapid.T, l lease.Lease) { w.forceRelease(l.Epoch, false) }),
			"beat":  ends(func(_ *rapid.T, _ lease.Lease) { w.sendHeartbeat("a", 0); w.sendHeartbeat("b", 0) }),
			"wait": ends(func(r *rapid.T, _ lease.Lease) {
				w.advanceClock(time.Duration(rapid.IntRange(0, 20).Draw(r, "seconds")) * time.Second)
				w.settleScope()
			}),
		})
	})
}

type deviceWalker struct {
	*testbed
	seq   int
	ran   map[string]bool // something may have run under it
	dirty map[string]bool // it ended, and nobody has undone what it left
}

// acquireOnRandomNode reports whether a random node was granted the device.
func (w *deviceWalker) acquireOnRandomNode(r *rapid.T, acquire func(session, id string) lease.Answer) bool {
	w.seq++
	a := acquire(rapid.SampledFrom([]string{"a", "b"}).Draw(r, "node"), fmt.Sprintf("L%d", w.seq))
	w.recordEndedLeases()
	return a.Code == lease.Acquired
}

// actOnRandomLease calls do with an open lease, or else with an unsettled one.
func (w *deviceWalker) actOnRandomLease(r *rapid.T, do func(*rapid.T, lease.Lease)) {
	all := append([]lease.Lease{}, w.c.Leases...)
	if len(all) == 0 {
		all = append(all, w.c.Unsettled...)
	}
	if len(all) == 0 {
		all = append(all, lease.Lease{ID: "none", Session: "a", Node: "a", Epoch: 1})
	}
	do(r, rapid.SampledFrom(all).Draw(r, "lease"))
	w.recordEndedLeases()
}

// recordEndedLeases marks the leases as dirty that have run and ended uncleanly.
func (w *deviceWalker) recordEndedLeases() {
	for id, l := range w.ended {
		if w.ran[id] && (l.EndReason != lease.Released || l.Unknown > 0) {
			w.dirty[id] = true
		}
		delete(w.ran, id)
	}
}
