package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// describeJob names the scopes to which the gate counts a call of a hold.
func (b *testBed) describeJob(key ownership.Key) (names []string) {
	job := b.entries[key].Job
	if job == nil {
		return []string{b.entries[key].Term.Scope.Name()}
	}
	for _, held := range job.Held {
		names = append(names, b.entries[held].Term.Scope.Name())
	}
	for _, lost := range job.Lost {
		names = append(names, "lost "+lost.Scope.Name())
	}
	return names
}

// loseLease lets an operator end one lease, while the others stay.
func (b *testBed) loseLease(l lease.Lease, others ...lease.Lease) {
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	l.State, l.EndReason = lease.Draining, lease.ForceReleased
	b.deliverSet(append(others, l)...)
	b.finishRelease()
}

func (b *testBed) finishRelease() {
	if b.hasPending(isRelease) {
		b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.Done, &lease.Lease{}))
	}
}

func TestJob_HasTheLeasesInsideAndAroundARun(t *testing.T) {
	t.Parallel()
	withKey := func(run ownership.Key) optionList { return optionList{withParent(run)} }
	confinedBy := func(run ownership.Key) optionList {
		return optionList{func(r *node.Request) { r.ConfinedBy, r.UID = run, 7 }}
	}
	with := func(options ...requestOption) func(ownership.Key) optionList {
		return func(ownership.Key) optionList { return options }
	}
	for name, c := range map[string]struct {
		other    func(run ownership.Key) optionList
		isMember bool
	}{
		"with its key":               {withKey, true},
		"confined by it":             {confinedBy, true},
		"started by it":              {with(calledBy(12, 11, 10, 5, 1)), true},
		"an acquire of its job":      {with(withDetach, withJob("ci/a")), true},
		"an acquire of another job":  {with(withDetach, withJob("ci/b")), false},
		"an acquire of another user": {with(withDetach, withJob("ci/a"), func(r *node.Request) { r.UID = 7 }), false},
		"a program beside it":        {with(withJob("ci/a"), calledBy(12, 5, 1)), false},
	} {
		for _, restarts := range []bool{false, true} {
			b := setup(t)
			run, own := b.acquireForCommand(withJob("ci/a"))
			other, its := b.acquireWith(append(c.other(run), withScope("db"))...)
			if restarts {
				b.restartWith(own, its)
			}
			ofRun, ofOther := []string{"prod"}, []string{"db"}
			if c.isMember {
				ofRun, ofOther = []string{"prod", "db"}, []string{"db", "prod"}
			}
			require.Equal(t, ofRun, b.describeJob(run), "%s, restart: %t", name, restarts)
			require.Equal(t, ofOther, b.describeJob(other), "%s, restart: %t", name, restarts)
			b.releaseHold(other)
			require.Nil(t, b.entries[run].Job, name)
			b.releaseHold(run)
			require.Zero(t, b.node.CountSharingEntries(), name)
		}
	}
}

func TestJob_KeepsRunsApartThatWorkSideBySide(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, own := b.acquireForCommand()
	eu, first := b.acquireWith(withScope("eu"), withParent(run))
	us, second := b.acquireWith(withScope("us"), withParent(run))
	require.Equal(t, []string{"prod", "eu", "us"}, b.describeJob(run))
	require.Equal(t, []string{"us", "prod"}, b.describeJob(us))
	b.loseLease(second, own, first)
	require.Equal(t, []string{"eu", "prod"}, b.describeJob(eu))
}

func TestJob_IgnoresAProgramThatHasOnlyStartedTheCaller(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.acquireWith(withScope("agent"), calledBy(5, 1))
	run, _ := b.acquireForCommand()
	require.Equal(t, []string{"prod"}, b.describeJob(run))
}

func TestJob_RemembersALossUntilItHasReleasedThatScope(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(b *testBed, inner ownership.Key, own, its lease.Lease){
		"a force release": func(b *testBed, _ ownership.Key, own, its lease.Lease) { b.loseLease(its, own) },
		"the end of its time": func(b *testBed, inner ownership.Key, _, _ lease.Lease) {
			b.applyEvent(node.Attach{Hold: inner, Binding: node.Binding{Detach: time.Millisecond}})
			b.advanceClock(time.Millisecond)
			b.finishRelease()
		},
	} {
		b := setup(t)
		run, own := b.acquireForCommand()
		inner, its := b.acquireWith(withScope("db"), withDetach, withParent(run))
		end(b, inner, own, its)
		require.Equal(t, []string{"prod", "lost db"}, b.describeJob(run), name)
		b.restartWith(own)
		require.Equal(t, []string{"prod", "lost db"}, b.describeJob(run), "%s, and a restart", name)
		again, _ := b.acquireWith(withScope("db"), withDetach, withParent(run))
		require.Equal(t, []string{"prod", "db"}, b.describeJob(run), name)
		b.releaseHold(again)
		require.Equal(t, []string{"prod"}, b.describeJob(run), name)
	}
}

func TestJob_PassesTheLossOfAnAcquireOnToItsLaterSteps(t *testing.T) {
	t.Parallel()
	b := setup(t)
	acquired, its := b.acquireWith(withScope("db"), withDetach, withJob("ci/a"))
	b.loseLease(its)
	step, _ := b.acquireWith(withScope("web"), withJob("ci/a/1"))
	ofOtherJob, _ := b.acquireWith(withScope("api"), withJob("ci/b"))
	require.Equal(t, []string{"web", "lost db"}, b.describeJob(step))
	require.Equal(t, []string{"api"}, b.describeJob(ofOtherJob))
	b.applyEvent(node.Release{Hold: acquired})
	require.Equal(t, []string{"web"}, b.describeJob(step))
}

func TestJob_PassesALossOnToANestedRunAfterARestart(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, own := b.acquireForCommand(withJob("ci/a"))
	_, its := b.acquireWith(withScope("db"), withDetach, withParent(run), withJob("ci/a/1"))
	b.loseLease(its, own)
	b.restartWith(own)
	nested, _ := b.acquireWith(withScope("web"), withParent(run), withJob("ci/a/1"))
	require.Equal(t, []string{"web", "prod", "lost db"}, b.describeJob(nested))
}

func TestJob_PassesALossOnToAHoldThatIsDetachedLater(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, own := b.acquireForCommand(withJob("ci/a"))
	_, lost := b.acquireWith(withScope("db"), withDetach, withJob("ci/a"))
	b.loseLease(lost, own)
	b.restartWith(own)
	later, its := b.acquireWith(withScope("web"), withJob("ci/a"))
	b.applyEvent(node.Attach{Hold: later, Binding: node.Binding{Detach: time.Hour}})
	require.Equal(t, []string{"web", "prod", "lost db"}, b.describeJob(later))
	b.restartWith(own, its)
	require.Equal(t, []string{"web", "prod", "lost db"}, b.describeJob(later))
}

func TestJob_PassesTheLossOfARunOnToALaterRequestInside(t *testing.T) {
	t.Parallel()
	for name, inside := range map[string]func(run ownership.Key) requestOption{
		"with its key": withParent,
		"confined by it": func(run ownership.Key) requestOption {
			return func(r *node.Request) { r.ConfinedBy = run }
		},
		"started by it": func(ownership.Key) requestOption { return calledBy(12, 11, 10, 5, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			run, own := b.acquireForCommand()
			b.loseLease(own)
			inner, _ := b.acquireWith(withScope("db"), inside(run))
			require.Equal(t, []string{"db", "lost prod"}, b.describeJob(inner))
			b.applyEvent(node.Silent{Hold: run})
			require.Equal(t, []string{"db"}, b.describeJob(inner), "after the end of the command")
		})
	}
}

func TestJob_PassesTheLossOfAForgottenProgramInwards(t *testing.T) {
	t.Parallel()
	b := setup(t)
	program, lost := b.acquireWith(withScope("db"))
	run, own := b.acquireForCommand(withParent(program))
	b.loseLease(lost, own)
	b.applyEvent(node.Abandon{Hold: program})
	b.restartWith(own)
	inner, _ := b.acquireWith(withScope("web"), withParent(run))
	require.Equal(t, []string{"web", "prod", "lost db"}, b.describeJob(inner))
}

func TestJob_KeepsALossFromAProgramThatCannotSeeItsEnd(t *testing.T) {
	t.Parallel()
	b := setup(t)
	acquired, lost := b.acquireWith(withScope("db"), withDetach, withJob("ci/a"))
	run, own := b.acquireForCommand(withParent(acquired), withJob("ci/a"))
	b.loseLease(lost, own)
	b.acquireWith(withScope("db"), withDetach, withJob("ci/a"))
	started, _ := b.acquireWith(withScope("web"), calledBy(12, 11, 10, 5, 1))
	confined, _ := b.acquireWith(withScope("api"), func(r *node.Request) { r.ConfinedBy = run })
	require.Equal(t, []string{"web", "prod"}, b.describeJob(started))
	require.Equal(t, []string{"api", "prod"}, b.describeJob(confined))
}

func TestJob_KeepsNoLossOfARunAfterItsCommandHasEnded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, own := b.acquireForCommand()
	b.loseLease(own)
	middle, _ := b.acquireWith(withScope("db"), calledBy(12, 11, 10, 5, 1))
	inner, _ := b.acquireWith(withScope("web"), withParent(middle))
	b.applyEvent(node.Silent{Hold: run})
	require.Equal(t, []string{"web", "db"}, b.describeJob(inner))
}

func TestJob_KeepsALossFromALaterRunBesideIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, own := b.acquireForCommand()
	_, lost := b.acquireWith(withScope("us"), withParent(run))
	b.loseLease(lost, own)
	eu, _ := b.acquireWith(withScope("eu"), withParent(run))
	require.Equal(t, []string{"prod", "eu", "lost us"}, b.describeJob(run))
	require.Equal(t, []string{"eu", "prod"}, b.describeJob(eu))
}

func TestJob_RemembersTheLossOfAProgramThatMayBePaused(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, own := b.acquireForCommand()
	inner, its := b.acquireWith(withScope("db"), withParent(run))
	b.loseLease(its, own)
	b.applyEvent(node.Abandon{Hold: inner}) // the sidecar has ended its stream
	require.Equal(t, []string{"prod", "lost db"}, b.describeJob(run))
}

func TestJob_ForgetsAProgramThatHasExited(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, _ := b.acquireForCommand()
	inner, _ := b.acquireWith(withScope("db"), withParent(run))
	b.applyEvent(node.Abandon{Hold: inner})
	require.Equal(t, []string{"prod"}, b.describeJob(run))
}

func TestJob_ForgetsTheLossOfARunWhenItsCommandHasEnded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, own := b.acquireForCommand()
	inner, its := b.acquireWith(withScope("db"), withParent(run), calledBy(20))
	b.attachCommand(inner, 20)
	b.loseLease(its, own)
	require.Equal(t, []string{"prod", "lost db"}, b.describeJob(run))
	b.applyEvent(node.Silent{Hold: inner})
	require.Equal(t, []string{"prod"}, b.describeJob(run))
}

func TestJob_RemembersTheLossOfANestedCommandAfterTheReleaseAroundIt(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, shared := b.acquireForCommand()
	nested := b.startWith(withParent(outer), calledBy(20))
	b.attachCommand(nested, 20)
	innermost, its := b.acquireWith(withScope("db"), withParent(nested))
	b.loseLease(shared, its)
	b.applyEvent(node.Release{Hold: outer})
	b.applyEvent(node.Silent{Hold: outer})
	require.Equal(t, []string{"db", "lost prod"}, b.describeJob(innermost))
	b.applyEvent(node.Silent{Hold: nested})
	require.Equal(t, []string{"db"}, b.describeJob(innermost))
}

func TestJob_LosesARunThatIsKeptAfterAFailure(t *testing.T) {
	t.Parallel()
	b := setup(t)
	kept, its := b.acquireForCommand(withScope("board"), withJob("ci/a"))
	b.applyEvent(node.Attach{Hold: kept, Binding: node.Binding{Detach: time.Hour}})
	b.restartWith(its)
	next, _ := b.acquireForCommand(withJob("ci/a"))
	require.Equal(t, []string{"prod"}, b.describeJob(next))
}

func TestJob_ReportsAMissingFenceOnlyIfNoMemberHasChosen(t *testing.T) {
	t.Parallel()
	noChoice := func(*node.Request) {}
	lockOnly := func(r *node.Request) { r.LockOnly = true }
	for name, c := range map[string]struct {
		outer, inner requestOption
		reports      bool
	}{
		"no choice":           {noChoice, noChoice, true},
		"fenced":              {noChoice, withFence, false},
		"a lock alone":        {noChoice, lockOnly, false},
		"inside a fenced run": {withFence, noChoice, false},
		"inside a lock alone": {lockOnly, noChoice, false},
	} {
		b := setup(t)
		b.unfenced = true
		outer, _ := b.acquireForCommand(c.outer)
		inner, _ := b.acquireForCommand(c.inner, withScope("db"), withParent(outer))
		b.applyEvent(node.Release{Hold: inner})
		b.finishRelease()
		require.True(t, b.notices[inner].Final, name)
		require.Equal(t, c.reports, b.notices[inner].Unfenced, name)
	}
}
