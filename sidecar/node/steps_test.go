package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func (b *testBed) attachStep(key ownership.Key, step effect.Step) {
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: "sh", Step: step}})
}

func (b *testBed) stepsOf(key ownership.Key) effect.Steps { return b.entries[key].Term.Steps }

func TestSteps_CountInsideAndAroundButNotBeside(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, own := b.acquireWith(withDetach)
	eu, first := b.acquireWith(withScope("eu"), withParent(job))
	us, second := b.acquireWith(withScope("us"), withParent(job))
	b.attachStep(eu, "a")
	b.attachStep(us, "b")
	b.restartWith(own, first, second)
	require.EqualValues(t, "a b", b.stepsOf(job))
	require.EqualValues(t, "a", b.stepsOf(eu))

	b.applyEvent(node.Release{Hold: eu})
	require.EqualValues(t, "b", b.stepsOf(job), "the work has ended, although the authority lacks the release")
}

func TestSteps_LeaveOutARunWithoutAJob(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, _ := b.acquireWith()
	b.attachStep(run, "a")
	inner := b.startWith(withParent(run))
	require.EqualValues(t, "a", b.stepsOf(inner))
	b.applyEvent(node.Release{Hold: inner})
	require.Empty(t, b.stepsOf(run))
}

func TestSteps_IncludeOneThatSharesTheLeaseOfAProgram(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, own := b.acquireUnder(lease.ReconcileAfter, withLineage("p"), calledBy(10, 1))
	step := b.startWith(withLineage("p/a"), calledBy(11, 10, 1))
	b.attachStep(step, "a")
	require.EqualValues(t, "a", b.stepsOf(step))
	held, _ := b.node.Held(step)
	require.Equal(t, []string{own.ID}, held.Attempts.Held)
}

func TestSteps_NameAKilledCommand(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, _ := b.acquireWith(withDetach)
	step := b.startWith(withParent(job))
	b.attachStep(step, "a")
	b.applyEvent(node.Abandon{Hold: step})
	require.Len(t, b.leftEffects, 1)
	require.EqualValues(t, "a", b.leftEffects[0].Steps)
}

func TestSteps_ReportTheirEndForTheLeasesThatStay(t *testing.T) {
	t.Parallel()
	succeeded := lease.JobResult{Status: lease.JobSucceeded}
	cancelled := lease.JobResult{Interruption: lease.JobCancelled}
	for name, c := range map[string]struct {
		confirms     bool
		result, want lease.JobResult
	}{
		"a success":                    {result: succeeded, want: succeeded},
		"a success with confirmations": {confirms: true, result: succeeded},
		"a failure":                    {result: lease.JobResult{Status: lease.JobFailed, ExitCode: 1}},
		"a cancel":                     {result: cancelled, want: cancelled},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			job := b.startWith(withDetach)
			granted := b.newGrant()
			granted.Answer.Lease.Confirm = c.confirms
			b.applyEvent(granted)
			own := *granted.Answer.Lease
			own.State = lease.Live
			b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &own))
			step, _ := b.acquireWith(withScope("eu"), withParent(job))
			b.attachStep(step, "a")
			b.applyEvent(node.Release{Hold: step, Ending: node.Ending{Result: c.result}})
			require.Equal(t, []node.EndedStep{{Lease: own.ID, Step: "a", Result: c.want}}, b.endedSteps)
		})
	}
}

func TestSteps_ReportTheCancelOfOneThatSharesItsLease(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, own := b.acquireWith(withDetach)
	step := b.startWith(withParent(job))
	b.attachStep(step, "a")
	cancelled := lease.JobResult{Interruption: lease.JobCancelled}
	b.applyEvent(node.Release{Hold: step, Ending: node.Ending{Result: cancelled}})
	require.Equal(t, []node.EndedStep{{Lease: own.ID, Step: "a", Result: cancelled}}, b.endedSteps)
}

func (b *testBed) acquireUnder(policy lease.OnUncleanEnd, options ...requestOption) (ownership.Key, lease.Lease) {
	key := b.startWith(options...)
	granted := b.newGrant()
	granted.Answer.Lease.OnUncleanEnd = policy
	b.applyEvent(granted)
	l := *granted.Answer.Lease
	l.State = lease.Live
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
	return key, l
}

func (b *testBed) attemptsOfNextStep(job ownership.Key) node.AttemptLeases {
	held, _ := b.node.Held(b.startWith(withParent(job)))
	return held.Attempts
}

func TestAttempts_CountOnlyUnderReconcile(t *testing.T) {
	t.Parallel()
	for _, policy := range []lease.OnUncleanEnd{lease.ReconcileAfter, lease.FreeAfter, lease.CleanAfter} {
		t.Run(string(policy), func(t *testing.T) {
			b := setup(t)
			job, _ := b.acquireUnder(policy, withDetach)
			require.Equal(t, policy == lease.ReconcileAfter, len(b.attemptsOfNextStep(job).Held) > 0)
		})
	}
}

func TestAttempts_CountWhileARestartHidesThePolicy(t *testing.T) {
	t.Parallel()
	b := setup(t)
	job, own := b.acquireUnder(lease.ReconcileAfter, withDetach)
	b.restartNode()
	require.Equal(t, []string{own.ID}, b.attemptsOfNextStep(job).Held)
}

func TestAttempts_IncludeTheLeaseOfAKilledStepThatBlocksNothing(t *testing.T) {
	t.Parallel()
	abandon := func(key ownership.Key) node.Event { return node.Abandon{Hold: key} }
	exitWith := func(code int) func(ownership.Key) node.Event {
		result := lease.JobResult{Status: lease.JobFailed, ExitCode: code}
		return func(key ownership.Key) node.Event {
			return node.Release{Hold: key, Ending: node.Ending{Result: result}}
		}
	}
	for name, c := range map[string]struct {
		policy   lease.OnUncleanEnd
		end      func(ownership.Key) node.Event
		isListed bool
	}{
		"a killed run":     {lease.FreeAfter, abandon, true},
		"a killed command": {lease.FreeAfter, exitWith(137), true},
		"a failure":        {lease.FreeAfter, exitWith(1), false},
		"its own block":    {lease.ReconcileAfter, abandon, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			job, own := b.acquireUnder(lease.ReconcileAfter, withDetach)
			step, its := b.acquireUnder(c.policy, withScope("eu"), withParent(job))
			b.attachStep(step, "a")
			b.applyEvent(c.end(step))
			b.finishRelease()
			b.restartWith(own)
			want := node.AttemptLeases{Held: []string{own.ID}}
			if c.isListed {
				want.Killed = []string{its.ID}
			}
			require.Equal(t, want, b.attemptsOfNextStep(job))
		})
	}
}

func TestSteps_EndWithTheirLastHold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	both := func(r *node.Request) { r.More = []node.ScopeRequest{{Scope: environmentScope("db")}} }
	job, _ := b.acquireWith(withDetach)
	db, _ := b.acquireWith(withDetach, withScope("db"), withParent(job))
	step := b.startWith(both, withParent(db))
	b.attachStep(step, "a")
	b.applyEvent(node.Release{Hold: step})
	require.Len(t, b.endedSteps, 2, "once for each lease")
}
