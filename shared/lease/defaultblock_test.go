package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// cancelledRun is the report on a job of `forgeyard run` that was cancelled between two calls.
var cancelledRun = lease.Quiescence{Interrupted: true, IsJob: true}

func withoutRule(p *lease.Policy) {
	p.ReopenAfter = 0
	p.ReopenCovers = ""
}

// setupDefault is setupCovered for a scope without either key.
func setupDefault(t *testing.T, configure ...func(*lease.Policy)) *testbed {
	return setupCovered(t, append([]func(*lease.Policy){withoutRule}, configure...)...)
}

func withTime(p *lease.Policy) { p.ReopenAfter = reopenAfter }

// requireCheck checks that no time ends the block, and that an operator can.
func (b *testbed) requireCheck() {
	b.t.Helper()
	require.Equal(b.t, lease.Blocked, b.waitOutBlock(time.Hour))
	r := lease.ReopenRequest{LeaseID: "R1", Finding: lease.ResolveRequest{Actor: "person:kim", Seen: "the rollout has ended"}}
	b.applyChange(lease.ReconcileByOperator(b.facts, b.policy, b.c, r.Claim()))
	b.applyChange(lease.Resolve(b.facts, b.policy, b.c, r.Resolution()))
	require.Equal(b.t, lease.Open, b.c.Scope.State)
}

func TestDefaultBlock_NeedsACheck(t *testing.T) {
	t.Parallel()
	for name, configure := range map[string]func(*lease.Policy){
		"no rule":               func(*lease.Policy) {},
		"only operators reopen": func(p *lease.Policy) { p.ReopenAfter, p.OnlyOperatorsReopen = reopenAfter, true },
		"per-effect":            func(p *lease.Policy) { p.ReopenAfter, p.ConfirmEach = reopenAfter, true },
		"the time is taken off": func(p *lease.Policy) { p.ReopenCovers = lease.CoversInterruptions },
		"a capacity":            func(p *lease.Policy) { p.Requirement, p.Capacity = lease.Capacity, 2 },
	} {
		t.Run(name, func(t *testing.T) {
			b := setupDefault(t, configure)
			b.cancelJob(cancelledRun)
			require.Equal(t, "ada's job was cancelled, so remote work that it has started may still be running (lease L1 of run:deploy)", b.c.Scope.Reason)
			require.NotContains(t, lease.BlockNotice(b.ended["L1"], cancelledRun), "by itself")
			b.requireCheck()
		})
	}
}

func TestDefaultBlock_IsTimedWithReopenAfter(t *testing.T) {
	t.Parallel()
	b := setupDefault(t, withTime)
	b.cancelJob(cancelledRun)
	b.requireWholeTime()
}

func TestDefaultBlock_LeavesTheScopeFree(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testbed, *lease.Quiescence){
		"a job that ends by itself": func(_ *testbed, q *lease.Quiescence) { q.Interrupted = false },
		"a job without a write":     func(_ *testbed, q *lease.Quiescence) { q.SentNoWrite = true },
		"a controller":              func(_ *testbed, q *lease.Quiescence) { q.IsJob = false },
		"a replaced job":            func(b *testbed, _ *lease.Quiescence) { b.c.Leases[0].SupersededBy = "run newer" },
		"a check":                   func(b *testbed, _ *lease.Quiescence) { b.c.Leases[0].Purpose = lease.Reconcile },
		"connections":               func(b *testbed, _ *lease.Quiescence) { b.policy.ReopenCovers = lease.CoversConnections },
		"the requirement none":      func(b *testbed, _ *lease.Quiescence) { b.policy.Requirement = lease.None },
		"the policy free":           func(b *testbed, _ *lease.Quiescence) { b.policy.OnUncleanEnd = lease.FreeAfter },
		"the policy clean":          func(b *testbed, _ *lease.Quiescence) { b.policy.OnUncleanEnd = lease.CleanAfter },
	} {
		t.Run(name, func(t *testing.T) {
			b := setupDefault(t)
			report := cancelledRun
			change(b, &report)
			b.cancelJob(report)
			require.Equal(t, lease.Open, b.c.Scope.State)
		})
	}
}

func TestDefaultBlock_AppliesToAScopeOfAnotherSite(t *testing.T) {
	t.Parallel()
	b := setupDefault(t, withTime)
	b.moveToSite("west")
	b.cancelJob(cancelledRun)
	require.Len(t, b.c.Unsettled, 1)
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour))
}

func TestDefaultBlock_GivesALostRunnerNoTime(t *testing.T) {
	t.Parallel()
	b := setupDefault(t, withTime)
	b.loseRunner()
	require.Equal(t, lease.Blocked, b.waitOutBlock(time.Hour))
}

// cancelRunDuringWrite leaves a write without a response, which a probe can settle.
func (b *testbed) cancelRunDuringWrite() {
	b.t.Helper()
	report := cancelledRun
	report.Unknown = 1
	report.Left = []effect.Effect{{ID: "E1", State: effect.Unknown, UnknownCause: effect.CauseNoResponse}}
	b.cancelJob(report)
}

func TestDefaultBlock_AfterAnAccount(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		before func(*lease.Policy)
		then   func(*testbed)
		want   lease.ScopeState
	}{
		{"no rule", withoutRule, func(*testbed) {}, lease.Blocked},
		{"a claim", withoutRule, func(b *testbed) { b.c.Scope.Epoch++ }, lease.Blocked},
		{"the time is set later", withoutRule, func(b *testbed) { withTime(&b.policy) }, lease.Blocked},
		{"a claim, and the time is removed", withTime, func(b *testbed) { b.c.Scope.Epoch++; withoutRule(&b.policy) }, lease.Blocked},
		{"connections is set later", withoutRule, func(b *testbed) { b.policy.ReopenCovers = lease.CoversConnections }, lease.Open},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setupDefault(t, tt.before)
			b.cancelRunDuringWrite()
			tt.then(b)
			b.sendAccount(cancelledRun)
			require.Equal(t, tt.want, b.waitOutBlock(time.Hour))
		})
	}
}

func TestDefaultBlock_OutlastsADataLoss(t *testing.T) {
	t.Parallel()
	b := setupDefault(t)
	b.failOver()
	b.cancelJob(cancelledRun)
	require.Equal(t, lease.Done, b.endWaitForReports())
	require.Contains(t, b.c.Scope.Reason, "remote work that it has started")
	require.False(t, b.ended["L1"].IsReopenScheduled())
	require.Equal(t, auditaction.ReopenCancelled, b.lastAction())
	b.requireCheck()
}

func TestDefaultBlock_GetsNoTimeAfterADataLossUnderPerEffect(t *testing.T) {
	t.Parallel()
	b := setupDefault(t, withTime)
	b.c.Leases[0].Confirm = true
	b.failOver()
	b.cancelJob(cancelledRun)
	b.endWaitForReports()
	require.False(t, b.ended["L1"].IsReopenScheduled())
}

func TestDefaultBlock_AwaitsItsSiteAfterADataLoss(t *testing.T) {
	t.Parallel()
	b := setupDefault(t, withTime)
	b.failOver()
	b.moveToSite("west")
	b.cancelJob(cancelledRun)
	require.Equal(t, lease.Busy, b.endWaitForReports())
}

func TestDefaultBlock_FollowsAnErasedLease(t *testing.T) {
	t.Parallel()
	b, report := setupErased(t, withoutRule)
	report.IsJob = true
	require.Equal(t, lease.Done, b.restoreLease(report))
	require.Equal(t, lease.Done, b.endWaitForReports())
	b.requireCheck()
}

// A report without IsJob is that of a controller. The policy is that of `init --reopen-after`.
func TestDefaultBlock_NeedsNoFurtherPersonWithTheTeamsSetup(t *testing.T) {
	t.Parallel()
	type ending func(*testbed, lease.Quiescence)
	during := func(e effect.Effect) ending {
		return func(b *testbed, q lease.Quiescence) {
			q.Unknown, q.Left = 1, []effect.Effect{e}
			b.cancelJob(q)
		}
	}
	write := effect.Effect{ID: "E1", State: effect.Unknown, UnknownCause: effect.CauseNoResponse}
	endings := map[string]ending{
		"between calls":       (*testbed).cancelJob,
		"during a connection": during(newCutConnection("E1")),
		"with a kill":         during(newKillRecord("E1")),
		"during a write that a probe settles": func(b *testbed, q lease.Quiescence) {
			during(write)(b, q)
			b.sendAccount(q)
		},
		"during a write that a probe settles after a claim": func(b *testbed, q lease.Quiescence) {
			during(write)(b, q)
			b.c.Scope.Epoch++
			b.sendAccount(q)
		},
		"by a newer job": func(b *testbed, q lease.Quiescence) {
			b.c.Leases[0].SupersededBy = "run newer"
			b.cancelJob(q)
		},
		"by a force release": func(b *testbed, q lease.Quiescence) {
			b.endBeforeReport()
			b.sendAccount(q)
		},
		"while its runner is cut off": func(b *testbed, q lease.Quiescence) {
			b.settleAfterSilence()
			b.sendAccount(q)
		},
		"by a data loss": func(b *testbed, q lease.Quiescence) {
			b.failOver()
			b.cancelJob(q)
			b.endWaitForReports()
		},
		"before a data loss": func(b *testbed, q lease.Quiescence) {
			b.cancelJob(q)
			b.failOver()
			b.endWaitForReports()
		},
		"after a reclaim": func(b *testbed, q lease.Quiescence) {
			b.failOver()
			b.reclaimLease("a", b.c.Scope.Epoch)
			b.endWaitForReports()
			b.cancelJob(q)
		},
	}
	for name, end := range endings {
		for policyName, configure := range teamPolicies {
			t.Run(name+"/"+policyName, func(t *testing.T) {
				for _, report := range []lease.Quiescence{interrupted, cancelledRun} {
					b := setupCovered(t, configure)
					end(b, report)
					require.Equal(t, lease.Open, b.waitOutBlock(reopenAfter), "is a job: %t", report.IsJob)
				}
			})
		}
	}
}

// teamPolicies change the policy of `init --reopen-after`.
var teamPolicies = map[string]func(*lease.Policy){
	"exclusive": func(*lease.Policy) {},
	"a capacity": func(p *lease.Policy) {
		p.Requirement = lease.Capacity
		p.Capacity = 2
	},
}

func TestDefaultBlock_OfAnErasedLeaseNeedsNoPersonWithTheTeamsSetup(t *testing.T) {
	t.Parallel()
	for name, configure := range teamPolicies {
		t.Run(name, func(t *testing.T) {
			b, report := setupErased(t, configure)
			report.IsJob = true
			require.Equal(t, lease.Done, b.restoreLease(report))
			require.Equal(t, lease.Done, b.endWaitForReports())
			b.requireWholeTime()
		})
	}
}
