package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

var cancelledEnding = node.Ending{Result: lease.JobResult{Interruption: lease.JobCancelled}}

func (b *testBed) takeReceipt() lease.Quiescence {
	return b.takeMessage(isRelease).Command.Release.Quiescence
}

func (b *testBed) supersede(l lease.Lease) {
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	l.SupersededBy = "run:newer"
	b.deliverSet(l)
}

func TestInterruption_IsReportedWithTheRelease(t *testing.T) {
	t.Parallel()
	type ending func(b *testBed, key ownership.Key, l lease.Lease)
	release := func(e node.Ending) ending {
		return func(b *testBed, key ownership.Key, _ lease.Lease) { b.applyEvent(node.Release{Hold: key, Ending: e}) }
	}
	exitWith := func(code int) ending {
		return release(node.Ending{Result: lease.JobResult{Status: lease.JobFailed, ExitCode: code}})
	}
	supersedeThen := func(status lease.JobStatus) ending {
		return func(b *testBed, key ownership.Key, l lease.Lease) {
			b.supersede(l)
			b.releaseWithResult(key, status)
		}
	}
	cancelStepThen := func(status lease.JobStatus) ending {
		return func(b *testBed, key ownership.Key, _ lease.Lease) {
			b.applyEvent(node.Release{Hold: b.startWith(withParent(key)), Ending: cancelledEnding})
			b.releaseWithResult(b.startWith(withParent(key)), lease.JobSucceeded)
			b.releaseWithResult(key, status)
		}
	}
	for _, tt := range []struct {
		name string
		end  ending
		want bool
	}{
		{"no result", release(node.Ending{}), false},
		{"a failure", release(node.Ending{Result: lease.JobResult{Status: lease.JobFailed}}), false},
		{"a cancel", release(cancelledEnding), true},
		{"a crash", release(node.Ending{Crashed: true}), true},
		{"the exit code of SIGTERM", exitWith(143), true},
		{"the exit code of SIGKILL", exitWith(137), true},
		{"a killed command of a Go program", exitWith(-1), true},
		{"the exit code of SIGPIPE", exitWith(141), false},
		{"a SIGPIPE that the caller takes for a kill", release(node.Ending{Killed: true, Result: lease.JobResult{Status: lease.JobFailed, ExitCode: 141}}), true},
		{"a failure of git", exitWith(128), false},
		{"a failure of ssh", exitWith(255), false},
		{"a superseded job that fails", supersedeThen(lease.JobFailed), true},
		{"a superseded job without a result", supersedeThen(""), true},
		{"a superseded job that still succeeds", supersedeThen(lease.JobSucceeded), false},
		{"a caller that is gone", func(b *testBed, key ownership.Key, _ lease.Lease) { b.applyEvent(node.Abandon{Hold: key}) }, true},
		{"a lost lease", func(b *testBed, _ ownership.Key, l lease.Lease) { b.forceRelease(l) }, true},
		{"a failure after a cancelled step", cancelStepThen(lease.JobFailed), true},
		{"a success after a cancelled step", cancelStepThen(lease.JobSucceeded), false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setup(t)
			key, l := b.acquireWith()
			tt.end(b, key, l)
			require.Equal(t, tt.want, b.takeReceipt().Interrupted)
		})
	}
}

func TestInterruption_CountsForALeaseThatATrapReleases(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, _ := b.acquireForCommand()
	inner, _ := b.acquireWith(withParent(run), withScope("db"))
	b.applyEvent(node.Cancelled{Hold: run})
	b.releaseWithResult(inner, lease.JobSucceeded)
	require.True(t, b.takeReceipt().Interrupted)
}

func TestInterruption_SparesAHoldThatIsKeptAfterAFailure(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, _ := b.acquireForCommand()
	b.applyEvent(node.Attach{Hold: run, Binding: node.Binding{Detach: time.Second}})
	b.advanceClock(time.Second)
	require.False(t, b.takeReceipt().Interrupted)
}

func TestInterruption_SparesAKeptHoldThatIsSuperseded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	run, l := b.acquireForCommand()
	b.applyEvent(node.Attach{Hold: run, Binding: node.Binding{Detach: time.Hour}})
	b.supersede(l)
	b.releaseWithResult(run, "")
	require.False(t, b.takeReceipt().Interrupted)
}

func TestInterruption_KeepsItsCoverDuringTheTime(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireInPresentGeneration()
	b.applyEvent(node.Abandon{Hold: key})
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.AlreadyEnded, nil))
	timed := l
	timed.Unsettled, timed.Accounted = true, true
	timed.Marks = lease.Marks{"interrupted": ""}
	b.applyEvent(b.newReply(b.requestAccount(l), lease.Done, &timed))
	require.True(t, b.requestAccount(l).Command.Account.Interrupted, "a failover makes the authority ask again")
}

// acquireInPresentGeneration is acquireHold with an epoch of the generation that the node knows.
func (b *testBed) acquireInPresentGeneration(options ...requestOption) (ownership.Key, lease.Lease) {
	key := b.startWith(options...)
	granted := b.newGrant()
	granted.Answer.Lease.Epoch += epoch.Epoch(b.version.Generation) << epoch.CounterBits
	b.applyEvent(granted)
	l := *granted.Answer.Lease
	l.State = lease.Live
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &l))
	return key, l
}

// raiseGeneration lets the next heartbeat show what a data loss does.
func (b *testBed) raiseGeneration() {
	b.advanceClock(b.cfg.Budget.Interval)
	b.version.Generation++
	b.renewSession()
}

// releaseErasedLease responds to the next release as an authority does that lacks the lease.
func (b *testBed) releaseErasedLease() {
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.AlreadyEnded, nil))
}

func isInterruptionResult(m node.Message) bool {
	return m.Command != nil && m.Command.Result != nil && m.Command.Result.Interrupted
}

func TestInterruption_IsAResultOnlyAfterADataLoss(t *testing.T) {
	t.Parallel()
	cancel := func(b *testBed, key ownership.Key) {
		b.applyEvent(node.Release{Hold: key, Ending: cancelledEnding})
		b.releaseErasedLease()
	}
	for _, tt := range []struct {
		name string
		play func(*testBed, ownership.Key)
		want bool
	}{
		{"a cancel without a data loss", cancel, false},
		{"a cancel before a data loss", func(b *testBed, key ownership.Key) {
			cancel(b, key)
			b.raiseGeneration()
		}, true},
		{"a cancel after a data loss", func(b *testBed, key ownership.Key) {
			b.raiseGeneration()
			cancel(b, key)
		}, true},
		{"a failure after a data loss", func(b *testBed, key ownership.Key) {
			b.raiseGeneration()
			b.releaseWithResult(key, lease.JobFailed)
			b.releaseErasedLease()
		}, false},
		{"a job that goes on after a cancelled step", func(b *testBed, key ownership.Key) {
			b.applyEvent(node.Release{Hold: b.startWith(withParent(key)), Ending: cancelledEnding})
			b.raiseGeneration()
		}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setup(t)
			key, _ := b.acquireInPresentGeneration()
			tt.play(b, key)
			require.Equal(t, tt.want, b.hasPending(isInterruptionResult))
			require.Equal(t, tt.want, b.node.Status().Unrecorded > 0, "no report is final before the response")
		})
	}
}

func TestInterruption_IsRecordedBeforeTheSessionCloses(t *testing.T) {
	t.Parallel()
	isClose := func(m node.Message) bool { return m.Command != nil && m.Command.Close }
	b := setup(t)
	key, _ := b.acquireInPresentGeneration()
	b.raiseGeneration()
	b.applyEvent(node.Abandon{Hold: key})
	b.releaseErasedLease()

	b.applyEvent(node.Close{JournalSettled: true})
	require.False(t, b.hasPending(isClose))
	b.applyEvent(b.newReply(b.takeMessage(isInterruptionResult), lease.AlreadyEnded, nil))
	require.Equal(t, b.version.Generation, b.takeMessage(isClose).Command.NothingLeftIn, "or its scopes would need an operator")
}

func TestInterruption_HasNoWriteOnlyIfTheJobWasConfined(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                                              string
		isConfined, isFenced, isBypassed, hasWrites, want bool
	}{
		{name: "confined", isConfined: true, want: true},
		{name: "confined, with a write", isConfined: true, hasWrites: true},
		{name: "confined, with Docker", isConfined: true, isBypassed: true},
		{name: "not confined"},
		{name: "fenced", isFenced: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setup(t)
			b.sentNoWrite = !tt.hasWrites
			key, _ := b.acquireWith(func(r *node.Request) {
				r.Confined = tt.isConfined
				r.Options.Fenced = tt.isFenced
			})
			b.applyEvent(node.Release{Hold: key, Ending: node.Ending{Bypassed: tt.isBypassed}})
			require.Equal(t, tt.want, b.takeReceipt().SentNoWrite)
		})
	}
}

func TestWork_CountsAsKilledOnlyIfItsEndWasSeen(t *testing.T) {
	t.Parallel()
	restartBesideCaller := func(b *testBed) {
		for _, record := range b.records {
			b.stored.Running = map[node.Binding][]node.Process{record.Binding: nil}
		}
		b.restartNode()
	}
	for _, tt := range []struct {
		name string
		then func(*testBed, ownership.Key)
		want effect.UnknownCause
	}{
		{"its process hangs", func(*testBed, ownership.Key) {}, effect.CauseEndNotSeen},
		{"it hangs through a restart", func(b *testBed, _ ownership.Key) { restartBesideCaller(b) }, effect.CauseEndNotSeen},
		{"it hangs through a restart without a session", func(b *testBed, _ ownership.Key) {
			b.stored.Session = node.SessionRecord{}
			restartBesideCaller(b)
		}, effect.CauseEndNotSeen},
		{"its caller has left", func(b *testBed, key ownership.Key) { b.applyEvent(node.Silent{Hold: key}) }, ""},
		{"its caller has left before a restart", func(b *testBed, key ownership.Key) {
			b.applyEvent(node.Silent{Hold: key})
			restartBesideCaller(b)
		}, ""},
		{"its process has died during a restart", func(b *testBed, _ ownership.Key) { b.restartNode() }, ""},
		{"a reboot", func(b *testBed, _ ownership.Key) {
			b.cfg.BootID += "2"
			restartBesideCaller(b)
		}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b, key, l := startWork(t, false)
			b.forceRelease(l)
			tt.then(b, key)
			b.advanceClock(time.Minute)
			require.NotEmpty(t, b.leftEffects)
			for _, e := range b.leftEffects {
				require.Equal(t, tt.want, e.UnknownCause)
			}
		})
	}
}

func withCLI(r *node.Request) { r.FromCLI = true }

func withController(r *node.Request) { r.IsController = true }

func TestInterruption_SaysWhetherAJobHasStarted(t *testing.T) {
	t.Parallel()
	command := node.Binding{Stream: true, Work: "deploy", Supervised: true}
	run := []requestOption{withCLI}
	for _, tt := range []struct {
		name     string
		options  []requestOption
		bindings []node.Binding
		want     bool
	}{
		{"a run", run, []node.Binding{command}, true},
		{"a run whose command has ended", run, []node.Binding{command, {Stream: true}}, true},
		{"a run with a command elsewhere", run, []node.Binding{{Stream: true, Work: "deploy"}}, true},
		{"an acquire", run, []node.Binding{{Detach: time.Hour}}, true},
		{"a run that has not named its command", run, nil, false},
		{"a run that names the kind controller", []requestOption{withCLI, withController}, []node.Binding{command}, true},
		{"a program", nil, nil, true},
		{"a controller", []requestOption{withController}, []node.Binding{command}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setup(t)
			key, _ := b.acquireWith(tt.options...)
			for _, binding := range tt.bindings {
				b.applyEvent(node.Attach{Hold: key, Binding: binding})
			}
			b.applyEvent(node.Release{Hold: key, Ending: cancelledEnding})
			receipt := b.takeReceipt()
			require.True(t, receipt.Interrupted)
			require.Equal(t, tt.want, receipt.IsJob)
		})
	}
}

func TestInterruption_KeepsItsKindOfHolderThroughARestart(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		option requestOption
		want   bool
	}{
		{"a program", func(*node.Request) {}, true},
		{"a controller", withController, false},
		{"a run that has not named its command", withCLI, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setup(t)
			key, l := b.acquireWith(tt.option)
			b.stored.Covers = []node.Cover{b.covers[l.ID]}
			b.restartWith(l)
			b.applyEvent(node.Release{Hold: key, Ending: cancelledEnding})
			require.Equal(t, tt.want, b.takeReceipt().IsJob)
		})
	}
}

func TestInterruption_OfAReplacedJobIsNotReportedAsOfAJob(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireWith(withCLI, withDetach)
	b.supersede(l)
	b.applyEvent(node.Release{Hold: key, Ending: cancelledEnding})
	receipt := b.takeReceipt()
	require.True(t, receipt.Interrupted)
	require.False(t, receipt.IsJob)
}

func TestInterruption_OfAnAcquireCountsWhenItsStepIsAController(t *testing.T) {
	t.Parallel()
	b := setup(t)
	acquire, _ := b.acquireWith(withCLI, withDetach)
	b.applyEvent(node.Release{Hold: b.startWith(withParent(acquire), withController), Ending: cancelledEnding})
	b.applyEvent(node.Release{Hold: acquire})
	require.True(t, b.takeReceipt().IsJob)
}

func TestInterruption_OfARunCountsWhenAControllerHoldsItsLease(t *testing.T) {
	t.Parallel()
	b := setup(t)
	program, _ := b.acquireWith(withController)
	run := b.startWith(withParent(program), withCLI)
	b.applyEvent(node.Attach{Hold: run, Binding: node.Binding{Stream: true, Work: "deploy"}})
	b.applyEvent(node.Release{Hold: run, Ending: cancelledEnding})
	b.applyEvent(node.Release{Hold: program})
	require.True(t, b.takeReceipt().IsJob)
}

func TestInterruption_WithoutAWriteIsNoneInAnAccount(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sentNoWrite = true
	key, l := b.acquireWith(withConfinement)
	b.applyEvent(node.Release{Hold: key, Ending: cancelledEnding})
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.AlreadyEnded, nil))
	require.False(t, b.requestAccount(l).Command.Account.Interrupted)
}

// requestAccount delivers a set that asks for the account of l, and returns that.
func (b *testBed) requestAccount(l lease.Lease) node.Message {
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	set := node.Set{Version: b.version, Remaining: b.cfg.Budget.TTL, Owed: []lease.Lease{l}}
	b.applyEvent(node.Reply{To: b.takeMessage(isFetch), Set: set})
	return b.takeMessage(func(m node.Message) bool { return m.Command != nil && m.Command.Account != nil })
}
