package dashboard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/rpc/nodeapi"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// startDeployment returns the lease of a job with an ordinal and an operation, which may be empty.
func (b *forecastBench) startDeployment(holder string, ordinal uint64, operation lease.Operation) lease.Lease {
	request := b.healthy.Acquisition(b.scope, holder, 0)
	request.Ordinal = ordinal
	request.Operation = operation
	return b.healthy.Claim(*b.healthy.Acquire(request, lease.Acquired).Lease)
}

func (b *forecastBench) finish(l lease.Lease, result lease.JobResult) {
	b.release(l, nodes.Ending{Why: lease.Released, Succeeded: result.Status == lease.JobSucceeded, Result: result})
}

func TestLastSuccess_EachViewNamesItAndTheJobSince(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	success := lease.JobResult{Status: lease.JobSucceeded}
	b.finish(b.startDeployment("build-42", 42, ""), success)
	b.finish(b.startDeployment("undo", 41, "rollback"), success)
	require.Nil(t, b.readListedScope().RanSince)
	b.finish(b.startDeployment("hotfix", 0, ""), lease.JobResult{Status: lease.JobFailed, ExitCode: 3})
	for range 2 * shownPast {
		b.finish(b.hold(b.healthy, "test", holding{isShared: true}), success)
	}

	assert.Regexp(t, `run:undo \(ordinal 41, operation rollback\).*\n.*run:hotfix, with the result failed \(exit 3\)`, b.readExplanation())
	const onPages = `ordinal 41, rollback.*undo.*since.*hotfix.*failed \(exit 3\)`
	assert.Regexp(t, onPages, b.readPage(b.dashboard.showScopePage, "/scope?s="+b.scope))
	assert.Regexp(t, onPages, b.readPage(b.dashboard.showScopesPage, "/scopes"))
	assert.Subset(t, toLastWorkCells(b.readListedScope().LastWork), []any{"run:undo", "41", "rollback", "run:hotfix", "failed (exit 3)"})
	evidence, err := nodeapi.ReadEvidence(t.Context(), b.Nodes, b.Operator, b.healthy.Caller, b.scope)
	require.NoError(t, err)
	assert.Equal(t, "undo", evidence.GetLastSuccess().GetHolder().GetId())
	assert.Equal(t, "hotfix", evidence.GetRanSince().GetHolder().GetId())
}

func TestPages_NameARunningOrdinalAndAWaitingRollback(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.startDeployment("build-42", 42, "")
	request := b.healthy.Acquisition(b.scope, "undo", time.Hour)
	request.Operation = "rollback"
	b.healthy.Acquire(request, lease.Queued)
	const want = `build-42 \(ordinal 42\).*undo \(rollback\)`
	assert.Regexp(t, want, b.readPage(b.dashboard.showHomePage, "/"))
	assert.Regexp(t, want, b.readPage(b.dashboard.showScopePage, "/scope?s="+b.scope))
	assert.Regexp(t, want, b.readPage(b.dashboard.showJobPage, "/job?id="+request.ID))
}

func TestHomePage_KeepsASilentNodeForAnHourAfterItsLeases(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.Register("idle", "")
	b.hold(b.Register("frozen", ""), "test", holding{isShared: true})
	b.advance(30 * time.Minute)
	require.Empty(t, b.readListedScope().Holders)
	home := b.readPage(b.dashboard.showHomePage, "/")
	require.Regexp(t, "frozen has not renewed for .*It has lost its leases of "+b.scope, home)
	require.NotContains(t, home, "idle")
	b.advance(31 * time.Minute)
	require.Contains(t, b.readPage(b.dashboard.showHomePage, "/"), "Nothing needs you")
}

func TestHomePage_FailedJobsMakeNoHolderOverdue(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	for range 3 {
		b.finish(b.hold(b.healthy, "broken", holding{}), lease.JobResult{Status: lease.JobFailed})
	}
	b.hold(b.healthy, "web-1", holding{})
	b.enqueue("next", time.Hour, false)
	b.advance(2 * time.Minute)
	require.NotContains(t, b.readPage(b.dashboard.showHomePage, "/"), "overdue")
}

func TestHomePage_AKeepIsNotOverdue(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.keep(time.Hour)
	b.enqueue("next", time.Hour, false)
	b.advance(overview.LongWait + time.Minute)
	require.Contains(t, b.readPage(b.dashboard.showHomePage, "/"), "Nothing needs you")
}

func TestJobPage_NamesTheLimitOfTheHolder(t *testing.T) {
	t.Parallel()
	b := startBenchWith(t, policy.Rule{Match: benchScope, MaxHold: time.Hour})
	limit := b.hold(b.healthy, "web-1", holding{}).MaxUntil
	id := b.enqueue("next", time.Hour, false)
	require.Contains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+id), "lease ends at "+timetext.Format(limit)+" at the latest")
}

func TestScopePage_SaysThatAJobWasCancelled(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.finish(b.hold(b.healthy, "test", holding{isShared: true}), lease.JobResult{Interruption: lease.JobCancelled})
	require.Contains(t, b.readPage(b.dashboard.showScopePage, "/scope?s="+b.scope), "its job was cancelled")
}

func TestNodes_TheLeaseOfADeviceEndsWhenExplainSays(t *testing.T) {
	t.Parallel()
	b := startBenchWith(t, policy.Rule{Match: benchDevice, OnUncleanEnd: lease.CleanAfter})
	b.hold(b.RegisterWith("host", nodes.Registration{Grace: time.Minute}), "test", holding{})
	x, err := b.Operator.Explain(t.Context(), b.reader, b.scope)
	require.NoError(t, err)
	end := x.Rules.Now.Add(x.EndsIn)
	list, err := b.Operator.FleetPage(t.Context(), b.reader, operator.NodeQuery{Search: "host"})
	require.NoError(t, err)
	require.WithinDuration(t, end, list.Rows[0].LeasesEndAt, 0)
	require.WithinDuration(t, end, b.newRequest("/").Board.Named("host")[0].LeasesEndAt, 0)
}
