package lease_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

func cutSessions(count int) []effect.Effect {
	var sessions []effect.Effect
	for i := range count {
		sessions = append(sessions, effect.Effect{
			ID:           fmt.Sprint("SSH", i),
			Provider:     "any",
			Operation:    "connect web1:22",
			State:        effect.Unknown,
			UnknownCause: effect.CauseConnection,
		})
	}
	return sessions
}

func killedDeploy() effect.Effect {
	return effect.Effect{ID: "KILLED", Provider: effect.CommandProvider, Operation: "deploy.sh", State: effect.Unknown}
}

func writeWithKey(id string) effect.Effect {
	return effect.Effect{ID: id, Provider: "plans", Operation: "PUT /plans", Key: "key of " + id, State: effect.Unknown}
}

// setupCancelledJob blocks the scope with a release that leaves these effects.
func setupCancelledJob(t *testing.T, left ...effect.Effect) *testbed {
	t.Helper()
	b := setup(t)
	b.registerNodes("a")
	e := b.acquireAndClaim("a", "L1")
	b.applyChange(lease.Release(b.facts, b.policy, b.c, lease.ReleaseRequest{
		Ref:        b.leaseRef("a", "L1", e),
		Why:        lease.Released,
		Quiescence: lease.Quiescence{Unknown: len(left), Left: left},
	}))
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	return b
}

func (b *testbed) readChecklist() lease.Checklist {
	return lease.NewChecklist(b.c.Scope, b.c.Unsettled, lease.UnresolvedEffects(b.c.Evidence), nil)
}

// requireFlags compares the flags of the advised command between --epoch and --seen.
func (b *testbed) requireFlags(flags string) {
	b.t.Helper()
	want := fmt.Sprintf("forgeyard reopen acme/environment:prod --epoch %d%s --seen TEXT", b.c.Scope.Epoch, flags)
	require.Equal(b.t, want, b.readChecklist().Command(b.c.Scope))
}

// reopeningWith names these effects as succeeded.
func (b *testbed) reopeningWith(ids ...string) lease.ReopenRequest {
	found := lease.ResolveRequest{Actor: "dev01", Seen: "nothing runs", ForgottenAt: b.c.Scope.ForgottenAt}
	for _, id := range ids {
		found.Resolutions = append(found.Resolutions, lease.Resolution{Effect: id, Outcome: effect.Succeeded, Seen: "it is there"})
	}
	return lease.ReopenRequest{Epoch: b.c.Scope.Epoch, LeaseID: "R1", Quarantined: true, Finding: found}
}

func TestChecklist_EffectsThatDecideNothingStayUnknown(t *testing.T) {
	t.Parallel()
	keyless := effect.Effect{ID: "POST", Provider: "plans", Operation: "POST /rollouts", State: effect.Unknown, Status: 202}
	b := setupCancelledJob(t, append(cutSessions(8), killedDeploy(), keyless)...)
	b.requireFlags("")
	r := b.reopeningWith()
	b.applyChange(lease.ReconcileByOperator(b.facts, b.policy, b.c, r.Claim()))
	ch, a := lease.Resolve(b.facts, b.policy, b.c, r.Resolution())
	require.Equal(t, lease.Done, b.applyChange(ch, a).Code, a.Detail)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Len(t, ch.Evidence, 10)
	for _, e := range ch.Evidence {
		require.Equal(t, &lease.Observation{Outcome: effect.Unknown, Seen: "nothing runs", By: "dev01", At: b.facts.Stamp()}, e.Observation)
	}
}

func TestChecklist_AnOrdinalNeedsTheOutcomeOfItsCommand(t *testing.T) {
	t.Parallel()
	b := setupCancelledJob(t, append(cutSessions(8), killedDeploy())...)
	b.c.Unsettled[0].Ordinal = 42
	b.requireFlags(" --outcome OUTCOME")
	require.Contains(t, b.readChecklist().DescribeOutcome(lease.UnresolvedEffects(b.c.Evidence)), "the command `deploy.sh`")
	require.Equal(t, "resolve these effects first: KILLED", b.requireReopenRefused(b.reopeningWith()).Detail)
	b.reopenScope(b.reopeningWith("KILLED"))
	require.EqualValues(t, 42, b.c.Scope.Ordinal)
}

func TestChecklist_EachKeyNeedsAnOutcome(t *testing.T) {
	t.Parallel()
	b := setupCancelledJob(t, append(cutSessions(8), writeWithKey("K2"), writeWithKey("K1"))...)
	b.requireFlags(" --effect K1 --outcome OUTCOME --effect K2 --outcome OUTCOME")
	require.Equal(t, "resolve these effects first: K2", b.requireReopenRefused(b.reopeningWith("K1")).Detail)
	b.reopenScope(b.reopeningWith("K1", "K2"))
}

func TestI6_Checklist_EveryEffectIsNamedWhileMoreCanBeReported(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*lease.Case){
		"the node has not reported": func(c *lease.Case) { c.Unsettled[0].Accounted = false },
		"several holders":           func(c *lease.Case) { c.Unsettled[0].Exclusive = false },
		"the lease of a check":      func(c *lease.Case) { c.Unsettled[0].Purpose = lease.Reconcile },
		"a quarantine":              func(c *lease.Case) { c.Scope.State = lease.Quarantined },
		"a data loss": func(c *lease.Case) {
			c.Scope.Forgotten = true
			c.Scope.ForgottenAt = start
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupCancelledJob(t, cutSessions(2)...)
			change(&b.c)
			require.Equal(t, []string{"SSH0", "SSH1"}, b.readChecklist().ListRequired(nil))
			require.Equal(t, lease.Unresolved, b.requireReopenRefused(b.reopeningWith()).Reason)
			b.reopenScope(b.reopeningWith("SSH0", "SSH1"))
		})
	}
}

func TestI6_Checklist_ADecisionFromBeforeTheReportOpensNothing(t *testing.T) {
	t.Parallel()
	b, e := setupBlockedScope(t)
	b.requireFlags(" --effect E1 --outcome OUTCOME --without a")
	b.sendHeartbeat("a", 0)
	b.accountForLease("a", "L1", e, 3, cutSessions(2)...)
	require.Equal(t, e, b.c.Scope.Epoch)

	require.Equal(t, lease.Unresolved, b.requireReopenRefused(b.reopeningWith("E1")).Reason)
	sawNoEffect := b.reopeningWith()
	sawNoEffect.Finding.NamesAllEffects = true
	require.Equal(t, lease.Unresolved, b.requireReopenRefused(sawNoEffect).Reason)

	b.requireFlags("")
	b.reopenScope(b.reopeningWith())
}

func TestI6_Checklist_AReconcilerNamesWhatIsReportedDuringItsClaim(t *testing.T) {
	t.Parallel()
	b, e := setupBlockedScope(t)
	b.claimToReconcile("dev01")
	b.advanceClock(time.Second)
	b.sendHeartbeat("a", 0)
	b.accountForLease("a", "L1", e, 2, cutSessions(1)...)
	refused := b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Reopen: true, Seen: "nothing runs"})
	require.Equal(t, "resolve these effects first: SSH0", refused.Detail)
	b.reopenScope(b.reopeningWith())
}

func TestChecklist_AnOutcomeWithoutAReopeningLeavesTheOthersOpen(t *testing.T) {
	t.Parallel()
	b := setupCancelledJob(t, append(cutSessions(2), writeWithKey("K1"))...)
	b.claimToReconcile("dev01")
	require.Equal(t, lease.Done, b.resolveEffects(b.reopeningWith("K1").Finding).Code)
	require.Len(t, b.c.Evidence, 2)
	require.Equal(t, lease.Done, b.resolveEffects(lease.ResolveRequest{Actor: "dev01", Reopen: true, Seen: "nothing runs"}).Code)
}
