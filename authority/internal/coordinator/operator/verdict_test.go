package operator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// judgeChanged judges a scope that one reported lease has blocked, after a change of those facts.
func judgeChanged(change func(*ClosureFacts)) Closure {
	now := time.Now()
	f := ClosureFacts{
		Now:       now,
		Rules:     lease.Facts{Now: now},
		Record:    lease.Record{State: lease.Blocked, Epoch: 7},
		Policy:    lease.Policy{OnUncleanEnd: lease.ReconcileAfter},
		Unsettled: []lease.Lease{{ID: "L1", Node: "node-a", Accounted: true, EndedAt: now}},
	}
	change(&f)
	return f.Judge()
}

func joinAdvice(c Closure) string {
	a := Advise(c, true)
	return strings.Join(slices.Concat(a.Status, []string{a.Task, a.Command}, a.Notes), "\n")
}

func TestJudge_ATimedBlockWithoutAnEffectIsNotClean(t *testing.T) {
	t.Parallel()
	c := judgeChanged(func(f *ClosureFacts) {
		f.Policy.ReopenAfter = time.Hour
		f.Unsettled[0].Marks = lease.Marks{"block-epoch": "7", "reopens-at": f.Now.Add(time.Minute).Format(time.RFC3339Nano)}
	})
	require.Equal(t, StepAwaitTime, c.Verdict.Step)
	require.Contains(t, joinAdvice(c), "in about 1m0s")
	require.False(t, c.Clean(), "a pattern would reopen it while its rollout runs")
}

func TestJudge_AStoppedTimeLeavesTheScopeToACheck(t *testing.T) {
	t.Parallel()
	c := judgeChanged(func(f *ClosureFacts) {
		f.Policy.ReopenAfter = time.Hour
		f.Unsettled[0].Accounted = false
		f.Unsettled[0].Marks = lease.Marks{"block-epoch": "6", "reopens-at": f.Now.Format(time.RFC3339Nano), "lost-runner": "0s"}
	})
	require.Equal(t, StepCheckProvider, c.Verdict.Step)
	require.False(t, c.Clean(), "somebody has seen that its rollout runs")
	require.NotContains(t, joinAdvice(c), "reopen_after")
}

func TestJudge_ASilentNodeIsWorthTheWaitOnlyUnderReopenAfter(t *testing.T) {
	t.Parallel()
	adviseUnder := func(after time.Duration) string {
		return joinAdvice(judgeChanged(func(f *ClosureFacts) {
			f.Policy.ReopenAfter = after
			f.Unsettled[0].Accounted = false
		}))
	}
	require.Contains(t, adviseUnder(0), "do not wait for that")
	require.NotContains(t, adviseUnder(time.Hour), "do not wait for that")
}

func TestJudge_AfterAFailoverOnlyAnOperatorDoesWithoutAReport(t *testing.T) {
	t.Parallel()
	judgeWith := func(pause time.Duration, silent ...string) Closure {
		return judgeChanged(func(f *ClosureFacts) {
			f.Record.Forgotten = true
			f.Pause = pause
			f.Silent = silent
		})
	}
	require.Equal(t, StepAwaitReports, judgeWith(time.Minute, "node-b").Verdict.Step)
	require.Empty(t, Advise(judgeWith(time.Minute, "node-b"), true).Command)
	require.Equal(t, ActorOperator, judgeWith(0, "node-b").Verdict.Actor)
	require.Equal(t, ActorUser, judgeWith(0).Verdict.Actor)
}

func TestJudge_AnInterruptedJobAddsTheTimeToAFailover(t *testing.T) {
	t.Parallel()
	c := judgeChanged(func(f *ClosureFacts) {
		f.Policy.ReopenAfter = time.Hour
		f.Record.Forgotten = true
		f.Pause = time.Minute
		f.Silent = []string{"node-b"}
		f.Unsettled[0].Unsettled = true
		f.Unsettled[0].Marks = lease.Marks{"interrupted": ""}
	})
	require.Equal(t, ActorNobody, c.Verdict.Actor)
	require.Contains(t, joinAdvice(c), "reopens by itself after the time of reopen_after")
	require.Contains(t, joinAdvice(c), "may still be running")
	require.False(t, c.Clean(), "a pattern would reopen it while its rollout runs")
}

func TestJudge_ARestoreNeedsAnOperatorAlsoDuringThePause(t *testing.T) {
	t.Parallel()
	c := judgeChanged(func(f *ClosureFacts) {
		f.Rules.DataLoss = &lease.DataLoss{NeedsOperator: true}
		f.Record.Forgotten = true
		f.Pause = time.Minute
		f.Silent = []string{"node-b"}
	})
	require.Equal(t, ActorOperator, c.Verdict.Actor)
	require.Contains(t, Advise(c, true).Command, "--without node-b")
}

func TestAdvise_WarnsOfLostFreezesOnlyAfterADataLoss(t *testing.T) {
	t.Parallel()
	require.NotContains(t, joinAdvice(judgeChanged(func(*ClosureFacts) {})), "freezes")
	require.Contains(t, joinAdvice(judgeChanged(func(f *ClosureFacts) { f.Record.Forgotten = true })), "lost recent freezes")
}

func TestAdvise_GivesNoCommandWhileAHolderIsInItsWay(t *testing.T) {
	t.Parallel()
	commandBeside := func(l lease.Lease) string {
		l.ID = "L2"
		return Advise(judgeChanged(func(f *ClosureFacts) { f.Latest = []lease.Lease{l} }), true).Command
	}
	claim := lease.Lease{Holder: lease.Holder{Kind: lease.HolderPerson, ID: "ann"}, Slots: []int{0}}
	claim.MaxUntil = time.Now().Add(time.Hour)
	require.Empty(t, commandBeside(claim))
	claim.MaxUntil = time.Now().Add(-time.Hour)
	require.NotEmpty(t, commandBeside(claim))
	require.NotEmpty(t, commandBeside(lease.Lease{}), "a lease without units keeps nobody out")
}

func TestJudge_TheTimeOfALostRunnerNeedsNoReport(t *testing.T) {
	t.Parallel()
	c := judgeChanged(func(f *ClosureFacts) {
		f.Policy.ReopenAfter = time.Hour
		f.Policy.ReopenCovers = lease.CoversInterruptions
		f.Unsettled[0].Accounted = false
		f.Unsettled[0].Marks = lease.Marks{"block-epoch": "7", "reopens-at": f.Now.Format(time.RFC3339Nano), "lost-runner": "0s"}
	})
	require.Equal(t, StepAwaitTime, c.Verdict.Step)
	require.Equal(t, ActorNobody, c.Verdict.Actor)
	require.NotContains(t, joinAdvice(c), "report")
}

func TestJudge_NobodyActsWhileAReportIsDue(t *testing.T) {
	t.Parallel()
	c := judgeChanged(func(f *ClosureFacts) {
		f.Unsettled[0].Accounted = false
		f.Unsettled[0].Marks = lease.Marks{"report-due": f.Now.Add(time.Second).Format(time.RFC3339Nano)}
	})
	require.Equal(t, ActorNobody, c.Verdict.Actor)
	require.Contains(t, joinAdvice(c), "A report of node node-a may reopen it")
}

func judgeInterrupted(change func(*ClosureFacts)) Closure {
	return judgeChanged(func(f *ClosureFacts) {
		f.Unsettled[0].Unsettled = true
		f.Unsettled[0].Marks = lease.Marks{"interrupted": "", "from-cli": ""}
		change(f)
	})
}

func TestJudge_AnInterruptedJobWithoutATimeNeedsACheck(t *testing.T) {
	t.Parallel()
	c := judgeInterrupted(func(*ClosureFacts) {})
	require.Equal(t, StepCheckProvider, c.Verdict.Step)
	require.Equal(t, ActorUser, c.Verdict.Actor)
	require.False(t, c.Clean(), "a pattern would reopen it while its rollout runs")
	require.Contains(t, joinAdvice(c), "With reopen_after in the policy")

	strict := judgeInterrupted(func(f *ClosureFacts) { f.Policy.OnlyOperatorsReopen = true })
	require.NotContains(t, joinAdvice(strict), "reopen_after", "it would have no effect")
}

func TestJudge_PromisesNoReopeningForAnInterruptedJobAfterAFailover(t *testing.T) {
	t.Parallel()
	for name, pause := range map[string]time.Duration{"during the pause": time.Minute, "after it": 0} {
		t.Run(name, func(t *testing.T) {
			c := judgeInterrupted(func(f *ClosureFacts) {
				f.Record.Forgotten = true
				f.Silent = []string{"node-b"}
				f.Pause = pause
			})
			require.NotContains(t, joinAdvice(c), "reopens by itself")
			require.Contains(t, joinAdvice(c), "The scope needs a check")
		})
	}
}
