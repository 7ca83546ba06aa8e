package model_test

import (
	"time"

	. "github.com/forgeyard/concurrency/e2e/model"
)

// scenario is what one search covers.
type scenario struct {
	name      string
	states    int // at least; about two thirds of what it visits
	from      func(*script) *script
	configure func(*Config)
	bounds    Bounds
	off       Off // a guard without which it must fail
}

type kinds = [][]Kind

func boundsOf(questions int, k kinds, limits ...Limit) Bounds {
	return Bounds{Questions: questions, Kinds: k, Limits: limits}
}

func withRepeat(b Bounds) Bounds {
	b.Repeats = 1
	return b
}

func ticks(n int) Limit        { return UpTo(n, Pass.By(tick)) }
func once(moves ...Move) Limit { return UpTo(1, moves...) }

var (
	force = once(Force.Move())
	doubt = once(Doubt.On(0))
	leave = once(Leave.On(0))
	crash = once(Restart.On(0), Reboot.On(0), Stop.On(0), Restart.On(1), Reboot.On(1))
	jump  = once(StepWall.On(0), StepWall.On(1))
)

var scenarios = []scenario{
	{
		name: "FC90 force release of a live holder", states: 53_000, from: startOwned, off: Off{Sets: true},
		bounds: boundsOf(4, kinds{{Beat, Fetch, Release}, {Beat, Acquire}}, ticks(2), force, doubt),
	},
	{
		name: "FC91 heartbeat answer ahead of the applied set", states: 24_000, from: startOwned, off: Off{Applied: true},
		bounds: boundsOf(3, kinds{{Beat}, {Beat, Acquire}}, ticks(4), force),
	},
	{
		name: "FC92 delayed claim and acquire answers", states: 102_000, from: startGranted, off: Off{Sets: true},
		bounds: boundsOf(4, kinds{{Fetch, Claim, Beat}, {Acquire}}, ticks(2), force, doubt),
	},
	{
		name: "FC10 repeated requests and answers", states: 31_000, from: startOwned,
		bounds: withRepeat(boundsOf(4, kinds{{Release, Acquire, Claim}, {Acquire, Claim}}, ticks(1), leave, once(Ask.On(0)))),
	},
	{
		name: "FC90 answers that changed nothing", states: 5_000, from: startOwnedAgain, off: Off{Deltas: true},
		bounds: boundsOf(4, kinds{{Register, Beat, Release}, {Register, Acquire}}, ticks(1), force, once(Raise.Move())),
	},
	{
		name: "FC22 slow answers", states: 37_000, from: startOwned, off: Off{SentAt: true},
		bounds: boundsOf(3, kinds{{Beat, Fetch}, {Beat, Acquire}}, ticks(4), once(Doubt.On(0), Freeze.On(0))),
	},
	{
		name: "FC101 steps of the store's clock", states: 59_000, from: startOwned,
		bounds: boundsOf(3, kinds{{Beat}, {Beat, Acquire}}, ticks(4), once(StepStore.By(20*time.Second), StepStore.By(-20*time.Second))),
	},
	{
		name: "FC99 copied data directory", states: 26_000, from: startCopied, configure: withSameNodeName, off: Off{LockFile: true},
		bounds: boundsOf(4, kinds{{Beat}, {Register, Fetch, Acquire, Claim}}, ticks(4), once(Ask.On(1))),
	},
	{
		name: "FC24 clock events", states: 13_000, from: startOwned,
		bounds: boundsOf(3, kinds{{Beat}, {Beat, Acquire}}, ticks(3), jump),
	},
	{
		name: "FC98 restored dump", states: 15_000, from: startDumped,
		bounds: boundsOf(3, kinds{{Beat, Fetch}, {Register, Beat, Fetch, Acquire}}, ticks(4), once(Restore.Move())),
	},
	{
		name: "FC51 failover that loses a grant", states: 43_000, from: startDumped, configure: withRecovery,
		bounds: boundsOf(3, kinds{{Beat, Fetch, Release}, {Beat, Acquire}}, ticks(2), once(FailOver.Move()), once(Leave.On(0), Force.Move())),
	},
	{
		name: "FC51 reclaim of a lost grant", states: 36_000, from: startReclaiming, configure: withRecovery,
		bounds: boundsOf(3, kinds{{Reclaim, Fetch, Release}, {Beat, Acquire}}, ticks(3), once(Leave.On(0), Force.Move())),
	},
	{
		name: "I6 reconciling scope", states: 39_000, from: startOwned, configure: withReconcile, off: Off{Unclean: true},
		bounds: boundsOf(3, kinds{{Beat, Fetch, Release, Account}, {Beat, Acquire}}, ticks(4), force),
	},
	{
		name: "restart and resume, release, close", states: 23_000, from: withSlowDisk(startOwned),
		bounds: boundsOf(5, kinds{{Register, Fetch, Release, Close}, {Acquire}}, ticks(1), leave, crash),
	},
	{
		name: "suspended hold", states: 4_400, from: startSuspended, configure: withGrace, off: Off{History: true},
		bounds: boundsOf(5, kinds{{Register, Beat, Fetch}, {Acquire}}, ticks(1), once(Restore.Move(), RestoreUnmarked.Move(), Raise.Move(), Force.Move())),
	},
	{
		name: "slow clock", states: 3_000, from: startOwned, configure: slowClock, off: Off{LockDelay: true},
		bounds: boundsOf(3, kinds{{Beat}, {Beat, Acquire}}, UpTo(4, Pass.By(30100*time.Millisecond))),
	},
	{
		name: "grant from the queue", states: 85_000, from: startOwned, configure: withQueue,
		bounds: boundsOf(4, kinds{{Release}, {Acquire, Beat, Fetch, Claim}}, ticks(2), once(Leave.On(0), Force.Move()), once(Doubt.On(1))),
	},
}

// firstAnswers begin before the grant. They are the orders of events that matter if the first answer
// to an acquire is to count as its claim.
var firstAnswers = []scenario{
	{
		name: "delayed answers, force release", states: 34_000, from: startAcquiring,
		bounds: boundsOf(3, kinds{{Acquire, Claim, Fetch, Beat}, {Acquire}}, ticks(2), force, doubt),
	},
	{
		name: "repeats", states: 52_000, from: startAcquiring,
		bounds: withRepeat(boundsOf(4, kinds{{Acquire, Claim, Fetch}, {Acquire}}, ticks(1), force, doubt)),
	},
	{
		name: "clock events", states: 35_000, from: startAcquiring,
		bounds: boundsOf(3, kinds{{Acquire, Claim, Beat}, {Acquire}}, ticks(3), jump),
	},
	{
		name: "restarts", states: 3_000, from: withSlowDisk(startAcquiring),
		bounds: boundsOf(6, kinds{{Acquire, Claim, Register, Fetch, Release}, {Acquire}}, ticks(1), crash),
	},
	{
		name: "release", states: 85_000, from: startAcquiring,
		bounds: withRepeat(boundsOf(4, kinds{{Acquire, Claim, Release, Fetch}, {Acquire}}, ticks(1), leave, doubt)),
	},
	{
		name: "reconciling scope", states: 41_000, from: startAcquiring, configure: withReconcile, off: Off{Unclean: true},
		bounds: boundsOf(4, kinds{{Acquire, Claim}, {Beat, Acquire}}, ticks(3), force),
	},
	{
		name: "an answer older than the applied set", states: 37_000, from: startAcquiring, off: Off{Sets: true},
		bounds: boundsOf(5, kinds{{Acquire, Claim, Fetch, Beat}, {Acquire}}, ticks(1), force, doubt),
	},
	{
		name: "repeats that keep their duration", states: 54_000, from: startAcquiring,
		bounds: withRepeat(boundsOf(3, kinds{{Acquire, Claim}, {Acquire}}, ticks(4), force)),
	},
	{
		name: "slow answers", states: 38_000, from: startAcquiring, off: Off{SentAt: true},
		bounds: boundsOf(4, kinds{{Acquire, Claim, Beat}, {Beat, Acquire}}, ticks(3)),
	},
}
