package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

const reopenAfter = 5 * time.Minute

func newCutConnection(id string) effect.Effect {
	return effect.Effect{
		ID:           id,
		Provider:     "all",
		Operation:    "connect web1:22",
		Safety:       effect.ManualOnly,
		State:        effect.Unknown,
		UnknownCause: effect.CauseConnection,
	}
}

func newKillRecord(id string) effect.Effect {
	return effect.Effect{ID: id, Provider: effect.CommandProvider, Operation: "deploy.sh", Safety: effect.ManualOnly, State: effect.Unknown}
}

// setupTimed returns a scope with the policy reopen_after that node a holds as L1, with the ordinal 42.
func setupTimed(t *testing.T, configure ...func(*lease.Policy)) *testbed {
	b := setup(t)
	b.policy.ReopenAfter = reopenAfter
	for _, change := range configure {
		change(&b.policy)
	}
	b.registerNodes("a", "b")
	granted := b.applyChange(lease.Acquire(b.facts, b.policy, b.c, lease.AcquireRequest{
		Session: "a",
		Nonce:   "a",
		LeaseID: "L1",
		Purpose: lease.Work,
		Ordinal: 42,
		Holder:  lease.Holder{Kind: lease.HolderRun, ID: "deploy"},
		Origin:  lease.Origin{By: "ada"},
	}))
	b.claimLease("a", "L1", granted.Epoch)
	return b
}

func (b *testbed) cancelJob(q lease.Quiescence) {
	b.t.Helper()
	b.applyChange(lease.Release(b.facts, b.policy, b.c, lease.ReleaseRequest{
		Ref:        b.leaseRef("a", "L1", b.c.Leases[0].Epoch),
		Why:        lease.Released,
		Quiescence: q,
		Result:     lease.JobResult{Interruption: lease.JobCancelled},
	}))
}

func newReport(left ...effect.Effect) lease.Quiescence {
	return lease.Quiescence{Unknown: len(left), Left: left}
}

func (b *testbed) sendAccount(q lease.Quiescence) {
	b.t.Helper()
	b.sendHeartbeat("a", 0)
	request := lease.AccountRequest{Session: "a", Nonce: "a", Lease: "L1", Epoch: b.ended["L1"].Epoch, Quiescence: q}
	require.Equal(b.t, lease.Done, b.applyChange(lease.Account(b.facts, b.policy, b.c, request)).Code)
}

func (b *testbed) findTimedBlock() (lease.TimedBlock, bool) {
	return b.facts.FindTimedBlock(b.policy, b.c.Scope, b.c.Unsettled)
}

// waitOutBlock does what a replica does after it has watched the present block for that time.
func (b *testbed) waitOutBlock(waited time.Duration) lease.ScopeState {
	b.t.Helper()
	block, _ := b.findTimedBlock()
	b.applyChange(lease.ReopenAfterTime(b.facts, b.policy, b.c, block.ID, waited))
	return b.c.Scope.State
}

func TestReopenAfterTime_OpensTheScopeAndKeepsOutcomesUnknown(t *testing.T) {
	t.Parallel()
	b := setupTimed(t)
	b.cancelJob(newReport(newCutConnection("E1"), newKillRecord("E2")))
	block, isTimed := b.findTimedBlock()
	require.True(t, isTimed)
	require.Equal(t, start.Add(reopenAfter), block.ReopensAt)

	b.advanceClock(time.Hour) // the clock of the store does not count
	require.Equal(t, lease.Blocked, b.waitOutBlock(reopenAfter-time.Millisecond))

	ch, answer := lease.ReopenAfterTime(b.facts, b.policy, b.c, block.ID, reopenAfter)
	b.applyChange(ch, answer)
	require.Equal(t, lease.Open, b.c.Scope.State)
	require.Zero(t, b.c.Scope.Ordinal)
	require.Len(t, ch.Evidence, 2)
	for _, e := range ch.Evidence {
		require.Equal(t, effect.Unknown, e.Observation.Outcome)
	}
	line := b.audit[len(b.audit)-1]
	require.Equal(t, "scope-reopened", line.Action)
	require.Equal(t, lease.Authority, line.Actor)
	require.Contains(t, line.Reason, "the time of reopen_after, 5m0s, has passed")
}

func TestReopenAfterTime_WarnsOnlyTheNextJobThatRuns(t *testing.T) {
	t.Parallel()
	b := setupTimed(t)
	b.cancelJob(newReport(newCutConnection("E1")))
	b.waitOutBlock(reopenAfter)

	unclaimed := b.acquireLease("b", "L2")
	b.releaseLease("b", "L2", unclaimed.Epoch, lease.Released, 0)
	next := b.acquireAndClaim("b", "L3")
	require.Contains(t, b.c.Leases[0].Warning(), "was reopened without a check, 5m0s after an unclean end: ada's job was cancelled")

	b.releaseLease("b", "L3", next, lease.Released, 0)
	require.Empty(t, b.acquireLease("b", "L4").Lease.Warning())
}

func TestReopenAfterTime_LeavesOtherEffectsToACheck(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*effect.Effect){
		"a write without a response":     func(e *effect.Effect) { e.UnknownCause = effect.CauseNoResponse },
		"a write on a raw connection":    func(e *effect.Effect) { e.UnknownCause = effect.CauseConnectionWrite },
		"a container":                    func(e *effect.Effect) { e.UnknownCause = effect.CauseContainer },
		"a stop of the sidecar":          func(e *effect.Effect) { e.UnknownCause = effect.CauseSidecarStop },
		"a declared effect":              func(e *effect.Effect) { e.UnknownCause = effect.CauseOther },
		"a cause that was not recorded":  func(e *effect.Effect) { e.UnknownCause = "" },
		"an idempotency key":             func(e *effect.Effect) { e.Key = "release-7" },
		"a connection that is not ended": func(e *effect.Effect) { e.State = effect.Started },
		"an unanswered write to a provider named command": func(e *effect.Effect) {
			e.Provider = effect.CommandProvider
			e.UnknownCause = effect.CauseNoResponse
		},
		"a 202 of a provider named command": func(e *effect.Effect) {
			*e = newKillRecord(e.ID)
			e.Status = 202
		},
		"a retried write to a provider named command": func(e *effect.Effect) {
			*e = newKillRecord(e.ID)
			e.Safety = effect.Idempotent
		},
	} {
		b := setupTimed(t)
		other := newCutConnection("E2")
		change(&other)
		b.cancelJob(newReport(newCutConnection("E1"), other))
		require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour), name)
	}
}

func TestReopenAfterTime_NeedsACompleteReport(t *testing.T) {
	t.Parallel()
	listed := []effect.Effect{newCutConnection("E1")}
	for name, q := range map[string]lease.Quiescence{
		"an effect is not listed": {Unknown: 2, Left: listed},
		"the journal is partial":  {Unknown: 1, Left: listed, Partial: true},
	} {
		b := setupTimed(t)
		b.cancelJob(q)
		require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour), name)
		require.False(t, b.ended["L1"].IsReopenScheduled(), name)
	}
}

func TestReopenAfterTime_LeavesEveryOtherBlockToACheck(t *testing.T) {
	t.Parallel()
	takeOver := func(b *testbed, row domain.Row) {
		b.facts.Domains = domain.State{Site: "east", Rows: []domain.Row{row}}.Index()
	}
	for name, change := range map[string]func(*testbed){
		"the key is removed":     func(b *testbed) { b.policy.ReopenAfter = 0 },
		"confirm: per-effect":    func(b *testbed) { b.policy.ConfirmEach = true },
		"reopen: operators":      func(b *testbed) { b.policy.OnlyOperatorsReopen = true },
		"on_unclean_end: clean":  func(b *testbed) { b.policy.OnUncleanEnd = lease.CleanAfter },
		"a quarantine":           func(b *testbed) { b.c.Scope.State = lease.Quarantined },
		"a forgotten grant":      func(b *testbed) { b.c.Scope.Forgotten = true },
		"a data loss since then": func(b *testbed) { b.facts.DataLoss = &lease.DataLoss{At: start, Generation: 4} },
		"a restored lease":       func(b *testbed) { b.c.Unsettled[0].Accounted = false },
		"another site owns it":   func(b *testbed) { takeOver(b, domain.Row{Pattern: "*", Site: "west"}) },
		"a takeover":             func(b *testbed) { takeOver(b, domain.Row{Pattern: "*", Site: "east", Unseen: 4}) },
		"a lease without a report": func(b *testbed) {
			b.c.Unsettled = append(b.c.Unsettled, lease.Lease{ID: "L0", Epoch: b.c.Scope.Epoch, Unsettled: true})
		},
	} {
		b := setupTimed(t)
		b.cancelJob(newReport(newCutConnection("E1")))
		watched, _ := b.findTimedBlock()
		change(b)
		_, isTimed := b.findTimedBlock()
		require.False(t, isTimed, name)
		ch, _ := lease.ReopenAfterTime(b.facts, b.policy, b.c, watched.ID, time.Hour)
		require.Nil(t, ch.Scope, name)
	}
}

func TestReopenAfterTime_NeedsThePolicyAtTheEndOfTheLease(t *testing.T) {
	t.Parallel()
	b := setupTimed(t, func(p *lease.Policy) { p.ReopenAfter = 0 })
	b.cancelJob(newReport(newCutConnection("E1")))
	b.policy.ReopenAfter = reopenAfter
	b.sendAccount(newReport(newCutConnection("E1")))
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour))
	require.False(t, b.ended["L1"].IsReopenScheduled())
}

func TestReopenAfterTime_SparesALeaseThatWasGrantedUnderConfirm(t *testing.T) {
	t.Parallel()
	b := setupTimed(t, func(p *lease.Policy) { p.ConfirmEach = true })
	b.policy.ConfirmEach = false
	b.cancelJob(newReport(newCutConnection("E1")))
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour))
}

func TestReopenAfterTime_BeginsWithTheReportOfTheNode(t *testing.T) {
	t.Parallel()
	b := setupTimed(t)
	b.advanceClock(time.Hour)
	b.settleScope()
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour), "its node is silent")

	b.sendAccount(newReport(newCutConnection("E1"), newUnknownWrite("E2", 202)))
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour), "a write is unknown")

	b.advanceClock(time.Minute)
	b.sendAccount(newReport(newCutConnection("E1"))) // a probe has settled the write
	block, _ := b.findTimedBlock()
	require.Equal(t, b.facts.Now.Add(reopenAfter), block.ReopensAt)
	require.Equal(t, lease.Open, b.waitOutBlock(reopenAfter))
}

func TestReopenAfterTime_FollowsTheLastReport(t *testing.T) {
	t.Parallel()
	b := setupTimed(t)
	b.cancelJob(newReport(newCutConnection("E1")))
	b.sendAccount(newReport(newCutConnection("E1"), newUnknownWrite("E2", 202)))
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour))
}

func TestReopenAfterTime_AppliesAfterAForceRelease(t *testing.T) {
	t.Parallel()
	b := setupTimed(t)
	b.forceRelease(b.c.Scope.Epoch, false)
	b.cancelJob(newReport(newKillRecord("E1")))
	require.Equal(t, lease.Open, b.waitOutBlock(reopenAfter))
}

func TestReopenAfterTime_IsCancelledByAClaim(t *testing.T) {
	t.Parallel()
	b := setupTimed(t)
	b.cancelJob(newReport(newCutConnection("E1"), newCutConnection("E2")))
	require.False(t, b.c.IsCheckingTimedBlock())
	b.applyChange(lease.ReconcileByOperator(b.facts, b.policy, b.c, lease.ReconcileRequest{Actor: "person:kim", LeaseID: "R1", For: time.Minute}))
	require.True(t, b.c.IsCheckingTimedBlock())

	b.advanceClock(time.Hour)
	b.sendAccount(newReport(newCutConnection("E1")))
	require.Empty(t, b.c.Leases, "the claim has timed out")
	require.False(t, b.c.IsCheckingTimedBlock())
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour))
}

func TestReopenAfterTime_BeginsAgainWithAFurtherLease(t *testing.T) {
	t.Parallel()
	b := setupTimed(t, func(p *lease.Policy) {
		p.Requirement = lease.Capacity
		p.Capacity = 2
	})
	first := b.c.Scope.Epoch
	second := b.acquireAndClaim("b", "L2")
	b.releaseWithEffects(first, newCutConnection("E1"))
	watched, _ := b.findTimedBlock()
	b.applyChange(lease.Release(b.facts, b.policy, b.c, lease.ReleaseRequest{
		Ref:        b.leaseRef("b", "L2", second),
		Why:        lease.Released,
		Quiescence: newReport(newCutConnection("E2")),
	}))

	b.applyChange(lease.ReopenAfterTime(b.facts, b.policy, b.c, watched.ID, time.Hour))
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	require.Equal(t, lease.Open, b.waitOutBlock(reopenAfter))
}

func TestTimedBlock_SaysWhenItEnds(t *testing.T) {
	t.Parallel()
	block := lease.TimedBlock{ReopensAt: start.Add(reopenAfter), After: reopenAfter}
	require.Equal(t, "The block ends by itself at 2026-06-01 12:05:00 UTC", block.Describe(start))
	require.Equal(t, 4*time.Minute, block.ReopensIn(start.Add(time.Minute)))
	require.Equal(t, reopenAfter, block.ReopensIn(start.Add(-time.Hour)), "the clock was set back")
	require.Equal(t, time.Second, block.ReopensIn(block.ReopensAt))

	require.Contains(t, block.Describe(block.LateAt()), "within 5m0s: the time has begun again")
	require.Equal(t, reopenAfter, block.ReopensIn(block.LateAt()))
}
