package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// setupBlockedScope makes a scope whose holder went silent, with one effect reported.
func setupBlockedScope(t *testing.T) (*testbed, epoch.Epoch) {
	t.Helper()
	b := setup(t)
	b.registerNodes("a", "b")
	e := b.acquireAndClaim("a", "L1")
	b.advanceClock(ttl + lockDelay)
	b.settleScope()
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	require.Len(t, b.c.Unsettled, 1)
	b.c.Evidence = []lease.Evidence{{Effect: effect.Effect{ID: "E1", Lease: "L1", Epoch: e, State: effect.Started}, Node: "a"}}
	return b, e
}

func (b *testbed) accountForLease(session, id string, e epoch.Epoch, unknown int, left ...effect.Effect) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.Account(b.facts, b.policy, b.c, lease.AccountRequest{
		Session:    session,
		Nonce:      b.c.Sessions[session].Nonce,
		Lease:      id,
		Epoch:      e,
		Quiescence: lease.Quiescence{Unknown: unknown, Left: left},
	}))
}

func (b *testbed) claimToReconcile(actor string) lease.Answer {
	b.t.Helper()
	return b.applyChange(lease.ReconcileByOperator(b.facts, b.policy, b.c, lease.ReconcileRequest{
		Actor:   actor,
		LeaseID: "R-" + actor,
		Reason:  "on call",
		For:     lease.DefaultReconcileFor,
	}))
}

func (b *testbed) resolveEffects(r lease.ResolveRequest) lease.Answer {
	b.t.Helper()
	if r.ForgottenAt.IsZero() {
		r.ForgottenAt = b.c.Scope.ForgottenAt
	}
	return b.applyChange(lease.Resolve(b.facts, b.policy, b.c, r))
}

func TestI6_ReturningNodeThatKnowsEverythingReopensTheScope(t *testing.T) {
	t.Parallel()
	b, e := setupBlockedScope(t)
	b.sendHeartbeat("a", 0)
	require.Equal(t, lease.Done, b.accountForLease("a", "L1", e, 0).Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Empty(t, b.c.Unsettled)
	require.Empty(t, b.c.Evidence, "a node that says every call was answered settles what it reported before")
	require.Equal(t, lease.AlreadyEnded, b.accountForLease("a", "L1", e, 0).Code, "a repeat changes nothing")
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
}

func TestI6_ReturningNodeWithUnknownEffectsAddsThemToTheEvidence(t *testing.T) {
	t.Parallel()
	b, e := setupBlockedScope(t)
	b.sendHeartbeat("a", 0)
	left := effect.Effect{ID: "E2", State: effect.Unknown}
	require.Equal(t, lease.Done, b.accountForLease("a", "L1", e, 1, left).Code)
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	require.True(t, b.c.Unsettled[0].Accounted)
	require.Len(t, b.c.Evidence, 2)
	require.Equal(t, "L1", b.c.Evidence[0].Effect.Lease)
}

func TestI6_OnlyTheNodeItselfMayAccountForItsLease(t *testing.T) {
	t.Parallel()
	b, e := setupBlockedScope(t)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.AlreadyEnded, b.accountForLease("b", "L1", e, 0).Code)
	require.Equal(t, lease.AlreadyEnded, b.accountForLease("b", "L1", e+1, 0).Code)
	require.Equal(t, lease.Blocked, b.c.Scope.State)
}

func TestI6_PersonResolvesEveryEffectBeforeTheScopeReopens(t *testing.T) {
	t.Parallel()
	b, e := setupBlockedScope(t)
	require.Equal(t, lease.NotReconciler, b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Reopen: true, Seen: "fine"}).Reason)
	got := b.claimToReconcile("dev01")
	require.Equal(t, lease.Acquired, got.Code)
	require.Greater(t, got.Epoch, e, "a new epoch fences the old holder")
	require.Empty(t, got.Detail)
	require.Contains(t, b.claimToReconcile("dev01").Detail, "you have claimed the scope already, at ")
	require.Equal(t, lease.Busy, b.claimToReconcile("op1").Code)
	require.Equal(t, lease.NotReconciler, b.resolveEffects(lease.ResolveRequest{Actor: "op1", Reopen: true, Seen: "fine"}).Reason)

	early := b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Reopen: true, Seen: "fine"})
	require.Equal(t, lease.Unresolved, early.Reason)
	require.Contains(t, early.Detail, "E1")
	for _, wrong := range []lease.Resolution{
		{Effect: "E9", Outcome: effect.Succeeded, Seen: "x"},
		{Effect: "E1", Outcome: effect.Started, Seen: "x"},
		{Effect: "E1", Outcome: effect.Failed, Seen: "  "},
	} {
		require.Equal(t, lease.InvalidRequest, b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Resolutions: []lease.Resolution{wrong}}).Reason)
	}
	seen := []lease.Resolution{{Effect: "E1", Outcome: effect.Succeeded, Seen: "deployment 42 is complete"}}
	require.Equal(t, lease.InvalidRequest, b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Resolutions: seen, Reopen: true}).Reason, "reopening says what was seen")
	require.Len(t, b.c.Evidence, 1, "nothing is half done")

	done := b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Resolutions: seen, Reopen: true, Seen: "nothing else is there"})
	require.Equal(t, lease.Done, done.Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Empty(t, b.c.Leases, "a person's lease ends with the reopening")
	require.Empty(t, b.c.Unsettled)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
}

// TestAPersonKeepsNoScopeThatItsNodeHasReopened: the node reports while the operator looks.
func TestAPersonKeepsNoScopeThatItsNodeHasReopened(t *testing.T) {
	t.Parallel()
	for _, reopen := range []bool{false, true} {
		b, e := setupBlockedScope(t)
		b.sendHeartbeat("a", 0)
		require.Equal(t, lease.Acquired, b.claimToReconcile("dev01").Code)
		require.Equal(t, lease.Done, b.accountForLease("a", "L1", e, 0).Code)
		require.Equal(t, lease.AlreadyEnded, b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Reopen: reopen, Seen: "fine"}).Code)
		b.sendHeartbeat("b", 0)
		require.Equal(t, lease.Acquired, b.acquireLease("b", "L2").Code)
	}
}

func TestI6_ControllerReconcilesUnderALeaseOfItsOwn(t *testing.T) {
	t.Parallel()
	b, e := setupBlockedScope(t)
	b.sendHeartbeat("b", 0)
	a := b.applyChange(lease.Acquire(b.facts, b.policy, b.c, lease.AcquireRequest{
		Session: "b",
		Nonce:   "b",
		LeaseID: "R1",
		Holder:  lease.Holder{Kind: lease.HolderController, ID: "janitor"},
		Purpose: lease.Reconcile,
	}))
	require.Equal(t, lease.Acquired, a.Code)
	require.Greater(t, a.Epoch, e)
	ref := b.leaseRef("b", "R1", a.Epoch)
	require.Equal(t, lease.NotReconciler, b.resolveEffects(lease.ResolveRequest{Ref: ref, Reopen: true, Seen: "x"}).Reason, "not before the claim")
	b.claimLease("b", "R1", a.Epoch)
	done := b.resolveEffects(lease.ResolveRequest{
		Ref:         ref,
		Reopen:      true,
		Seen:        "inspected",
		Resolutions: []lease.Resolution{{Effect: "E1", Outcome: effect.Failed, Seen: "no such deployment"}},
	})
	require.Equal(t, lease.Done, done.Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Len(t, b.c.Leases, 1, "the controller releases its own")
	require.Equal(t, lease.Done, b.releaseLease("b", "R1", a.Epoch, lease.Released, 0).Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
}

func TestI6_ReconcilerThatDiesKeepsTheScopeBlocked(t *testing.T) {
	t.Parallel()
	b, _ := setupBlockedScope(t)
	b.sendHeartbeat("b", 0)
	a := b.applyChange(lease.Acquire(b.facts, b.policy, b.c, lease.AcquireRequest{
		Session: "b",
		Nonce:   "b",
		LeaseID: "R1",
		Holder:  lease.Holder{Kind: lease.HolderController, ID: "janitor"},
		Purpose: lease.Reconcile,
	}))
	b.claimLease("b", "R1", a.Epoch)
	b.advanceClock(ttl + lockDelay)
	b.settleScope()
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	require.Len(t, b.c.Unsettled, 2, "what it did is unknown too")
}

func TestReconcileIsRefusedWhereNothingIsToReconcile(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Equal(t, lease.NotBlocked, b.claimToReconcile("dev01").Reason)
}

func TestPersonsLeaseEndsByItsOwnLimitAndCleanly(t *testing.T) {
	t.Parallel()
	b, _ := setupBlockedScope(t)
	b.claimToReconcile("dev01")
	b.advanceClock(lease.DefaultReconcileFor)
	b.settleScope()
	require.Empty(t, b.c.Leases)
	require.Len(t, b.c.Unsettled, 1, "only what was left before")
	require.Equal(t, lease.Acquired, b.claimToReconcile("op1").Code)
}

func TestFC98_CutOfHistoryDrainsEveryLeaseAndClosesReconcilingScopes(t *testing.T) {
	t.Parallel()
	for _, onEnd := range []lease.OnUncleanEnd{lease.ReconcileAfter, lease.FreeAfter} {
		b := setup(t)
		b.policy.OnUncleanEnd = onEnd
		b.registerNodes("a", "b")
		old := b.acquireAndClaim("a", "L1")
		b.facts.Generation++
		b.facts.Pause = lease.Pause{Whole: true}
		b.applyChange(b.facts.Forget(b.policy, b.c, "the timeline changed"), lease.Answer{})
		require.Equal(t, lease.Draining, b.c.Leases[0].State)
		require.Equal(t, lease.HistoryWasCut, b.c.Leases[0].EndReason)
		require.NotEqual(t, lease.Acquired, b.acquireLease("b", "L2").Code)
		require.Equal(t, onEnd == lease.ReconcileAfter, b.c.Scope.State == lease.Blocked)

		b.passTimeInPause(maxTTL + lockDelay)
		b.sendHeartbeat("a", 0)
		b.sendHeartbeat("b", 0)
		b.settleScope()
		require.Empty(t, b.c.Leases)
		b.accountForLease("a", "L1", old, 0)
		if onEnd == lease.ReconcileAfter {
			require.Equal(t, lease.Blocked, b.c.Scope.State, "a holder that no record names may have acted: a node's word does not reopen it")
			require.Equal(t, lease.Acquired, b.claimToReconcile("dev01").Code)
			require.Equal(t, lease.Done, b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Reopen: true, Seen: "looked"}).Code)
			b.sendHeartbeat("b", 0)
		}
		fresh := b.acquireLease("b", "L3")
		require.Equal(t, lease.Acquired, fresh.Code)
		require.Greater(t, fresh.Epoch, old)
		require.Equal(t, b.facts.Generation, fresh.Epoch.Generation())
	}
}

func TestForgetLeavesScopesThatWereNeverGranted(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.applyChange(b.facts.Forget(b.policy, b.c, "cut"), lease.Answer{})
	require.Equal(t, lease.Open, b.c.Scope.State)
}

func TestFC108_ForgottenGrantClosesTheScopeAndItsEpochIsRemembered(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireAndClaim("a", "L1")
	b.applyChange(b.facts.RecordWitness(b.policy, b.c, lease.Witness{Epoch: e, Node: "a"}), lease.Answer{})
	require.Equal(t, lease.Open, b.c.Scope.State, "what the store knows is no news")
	b.applyChange(b.facts.RecordWitness(b.policy, b.c, lease.Witness{Epoch: e + 3, Node: "b"}), lease.Answer{})
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	require.Equal(t, e+3, b.c.Scope.Epoch)
	require.True(t, b.c.Scope.Forgotten)
}

// Promise: If the records of a scope contradict each other, the authority closes this scope and no other.
// Limit: An operator has to find out where the contradicting records came from.
func TestI1_OneEpochForTwoNodesGoesToQuarantine(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	e := b.acquireAndClaim("a", "L1")
	b.applyChange(b.facts.RecordWitness(b.policy, b.c, lease.Witness{Epoch: e, Node: "b"}), lease.Answer{})
	require.Equal(t, lease.Quarantined, b.c.Scope.State)
	require.Equal(t, lease.Draining, b.c.Leases[0].State)
	require.Equal(t, lease.DoublyOwned, b.c.Leases[0].EndReason)
	b.sendHeartbeat("a", 0)
	b.settleScope()
	require.Equal(t, lease.ScopeQuarantined, b.claimToReconcile("dev01").Reason, "not without the right to administer")
	got := b.applyChange(lease.ReconcileByOperator(b.facts, b.policy, b.c, lease.ReconcileRequest{
		Actor:       "root",
		LeaseID:     "R1",
		For:         time.Hour,
		Quarantined: true,
	}))
	require.Equal(t, lease.Acquired, got.Code)
	require.Equal(t, lease.Done, b.resolveEffects(lease.ResolveRequest{Actor: "root", Reopen: true, Seen: "one of them was a copy"}).Code)
	require.Equal(t, lease.Open, b.c.Scope.State)
}

func TestI2_RecordsOfTwoHistoriesGoToQuarantineAboveEveryEpoch(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireAndClaim("a", "L1")
	require.Empty(t, b.c.Contradiction())
	b.c.Scope.Epoch -= 1
	why := b.c.Contradiction()
	require.Contains(t, why, "above epoch")
	b.applyChange(b.facts.Quarantine(b.policy, b.c, why), lease.Answer{})
	require.Equal(t, e, b.c.Scope.Epoch)
	require.Equal(t, lease.Quarantined, b.c.Scope.State)
	require.Empty(t, b.c.Contradiction(), "it is known")
}
