package keeper_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// refused asserts what the gate says to a new call.
func (b *bench) refused(key ownership.Key, code gate.Code) {
	b.t.Helper()
	_, r := b.gate.Admit(key)
	require.NotNil(b.t, r, "admitted")
	require.Equal(b.t, code, r.Code, r.Detail)
}

func (b *bench) admitted(key ownership.Key) gate.Permit {
	b.t.Helper()
	p, r := b.gate.Admit(key)
	require.Nil(b.t, r)
	return p
}

// cutOf registers a connection of the hold; the channel is closed by its cut.
func (b *bench) cutOf(key ownership.Key) <-chan struct{} {
	cut := make(chan struct{})
	b.gate.OnCut(key, func() { close(cut) })
	return cut
}

func (b *bench) wait(c <-chan struct{}, problem string) {
	b.t.Helper()
	select {
	case <-c:
	case <-time.After(patience):
		require.FailNow(b.t, problem)
	}
}

func notYet(t *testing.T, c <-chan struct{}, problem string) {
	t.Helper()
	select {
	case <-c:
		require.FailNow(t, problem)
	default:
	}
}

// retried lets time pass until the next heartbeat.
func (b *bench) retried() *call {
	b.t.Helper()
	b.eventually(func() bool {
		if b.link.asked(beats) == 0 {
			b.clock.Advance(10 * time.Millisecond)
		}
		return b.link.asked(beats) > 0
	}, "no further heartbeat")
	return b.link.next(beats)
}

// TestI5_FC20_ABlackHoleIsBlockedAndCutWithinTheBudget: requests are swallowed,
// not refused.
//
// Field case FC-20: A partitioned holder noticed after minutes (https://github.com/hashicorp/consul/issues/18271,
// https://github.com/hashicorp/consul/issues/9788).
// Here: When packets are dropped, effects stop within the time budget. The tests measure the last byte.
func TestI5_FC20_ABlackHoleIsBlockedAndCutWithinTheBudget(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	cut := b.cutOf(key)
	b.advance(b.budget.Interval)
	b.link.next(beats)
	b.advance(b.budget.UncertainAfter - b.budget.Interval)
	require.Equal(t, ownership.AuthorityUnreachable, b.until(key, ownership.Uncertain).Reason)
	b.refused(key, gate.CodeUncertain)
	b.advance(b.budget.Interval)
	b.link.next(beats) // the first attempt was given up
	notYet(t, cut, "Uncertain cuts nothing")
	b.advance(b.budget.HardDeadline() - b.budget.UncertainAfter - b.budget.Interval)
	require.Equal(t, ownership.Expired, b.until(key, ownership.Lost).Reason)
	b.wait(cut, "not cut at the hard deadline")
	b.refused(key, gate.CodeLost)
}

// TestFC21_TheGateClosesWhenTheKeeperIsGone: nobody renews and nobody publishes.
func TestFC21_TheGateClosesWhenTheKeeperIsGone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	b.stop()
	b.admitted(key).Done()
	b.clock.Advance(b.budget.UncertainAfter)
	b.refused(key, gate.CodeUncertain)
	require.Equal(t, "unconfirmed", b.keeper.Status().State)
	b.clock.Advance(b.budget.HardDeadline() - b.budget.UncertainAfter)
	b.refused(key, gate.CodeLost)
}

// TestFC22_ASleepingMachineDistrustsEverythingUntilConfirmed: boottime goes on
// while every timer is paused.
func TestFC22_ASleepingMachineDistrustsEverythingUntilConfirmed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	b.clock.Sleep(2 * time.Second) // within the budget
	b.turn()
	require.Equal(t, ownership.ClockEvent, b.until(key, ownership.Uncertain).Reason)
	b.refused(key, gate.CodeUncertain)
	b.beat()
	b.until(key, ownership.Owned)
	b.clock.Sleep(time.Hour)
	b.refused(key, gate.CodeLost) // the first call, before the loop has noticed anything
	b.turn()
	b.until(key, ownership.Lost)
}

// TestFC22_AStepOfTheWallClockDistrustsAnswersOnTheirWay: what was sent before
// the step confirms nothing.
func TestFC22_AStepOfTheWallClockDistrustsAnswersOnTheirWay(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	b.link.deaf.Store(true)
	b.advance(b.budget.Interval)
	before := b.link.next(beats)
	b.clock.StepWall(-time.Minute)
	b.turn()
	b.until(key, ownership.Uncertain)
	after := b.link.next(beats) // at once, not after the first one's time
	before.answer(b.renewed())
	b.turn()
	b.refused(key, gate.CodeUncertain)
	after.answer(b.renewed())
	b.until(key, ownership.Owned)
}

// TestFC26_UncertainKillsNothingAndRecovers with the same lease and epoch.
func TestFC26_UncertainKillsNothingAndRecovers(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own(b.request())
	running, cut := b.admitted(key), b.cutOf(key)
	defer running.Done()
	b.advance(b.budget.UncertainAfter)
	b.until(key, ownership.Uncertain)
	b.refused(key, gate.CodeUncertain)
	attempt := b.link.next(beats)
	require.Nil(t, running.CheckRunning(), "what has started goes on")
	b.advance(b.budget.HardDeadline() - b.budget.UncertainAfter - 1)
	notYet(t, cut, "cut before the hard deadline")
	attempt.answer(b.renewed())
	term := b.until(key, ownership.Owned)
	require.Equal(t, l.ID, term.Lease)
	require.Equal(t, l.Epoch, term.Epoch)
	notYet(t, cut, "cut")
}

// TestFC57_AnAnswerToAnAttemptThatWasGivenUpChangesNothing, although it is
// genuine and its own duration would still reach into the future.
//
// Field case FC-57: A late response changed the state after a cancellation
// (https://github.com/kubernetes/kubernetes/issues/83078).
// Here: Each response names its attempt. A response to an attempt that is over is ignored.
func TestFC57_AnAnswerToAnAttemptThatWasGivenUpChangesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.link.deaf.Store(true)
	key, _ := b.own(b.request())
	deadline := b.term(key).Deadline
	b.advance(b.budget.Interval)
	late := b.link.next(beats)
	b.advance(b.budget.UncertainAfter - b.budget.Interval) // gives it up
	next := b.retried()
	late.answer(lease.Answer{Code: lease.Rejected, Reason: lease.SessionEnded}) // even one that would end everything
	next.fail(keeper.ErrUnreachable)
	b.retried() // the failure was seen, and the late answer was there before it
	require.Equal(t, deadline, b.term(key).Deadline)
	require.NotContains(t, b.term(key).Detail, "session")
	require.Equal(t, session, b.keeper.Status().Session)
}

// TestI5_AStalledDiskLosesOwnershipByItself: heartbeats go on for a ttl,
// and the cut waits for no disk.
func TestI5_AStalledDiskLosesOwnershipByItself(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	cut := b.cutOf(key)
	resume := b.keeper.StallDisk()
	defer resume()
	for range b.budget.TTL / b.budget.Interval {
		b.advance(b.budget.Interval)
		b.beat()
		b.confirmed()
	}
	b.advance(b.budget.Interval)
	b.advance(b.budget.UncertainAfter - b.budget.Interval)
	require.Equal(t, ownership.SlowDisk, b.until(key, ownership.Uncertain).Reason)
	b.advance(b.budget.HardDeadline() - b.budget.UncertainAfter)
	b.until(key, ownership.Lost)
	b.wait(cut, "the cut waits for the disk")
	require.Zero(t, b.link.asked(beats), "a heartbeat left although the disk is dead")
}

// TestARefusedSessionLosesEverythingAndRegistersAnew.
func TestARefusedSessionLosesEverythingAndRegistersAnew(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	cut := b.cutOf(key)
	b.advance(b.budget.Interval)
	b.link.next(beats).answer(lease.Answer{Code: lease.Rejected, Reason: lease.WrongNonce, Detail: "another process"})
	require.Equal(t, ownership.Expired, b.until(key, ownership.Lost).Reason)
	b.wait(cut, "not cut")
	select {
	case <-b.link.reregistered:
	case <-time.After(patience):
		require.FailNow(t, "it does not register anew")
	}
	require.Zero(t, b.link.asked(releases), "there is nobody to release to")
}

// refusedSession refuses heartbeats until the keeper registers anew. The first one may be an earlier
// heartbeat, which the keeper has given up.
func (b *bench) refusedSession() {
	b.t.Helper()
	b.advance(b.budget.Interval)
	b.eventually(func() bool {
		if b.link.asked(beats) > 0 {
			b.link.next(beats).answer(lease.Answer{Code: lease.Rejected, Reason: lease.SessionEnded, Detail: "session was replaced"})
		}
		return len(b.link.reregistered) > 0
	}, "it does not register anew")
	<-b.link.reregistered
	b.turn()
}

// The session is refused while a grant waits for the response to its claim. The grant ends with
// the session, and the request is made again in the next one.
func TestARefusedSessionWithAnUnclaimedGrantRegistersAnew(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, l := b.granted(b.patiently())
	b.link.next(claims)
	b.refusedSession()
	require.Zero(t, b.link.asked(releases), "there is nobody to release to")
	b.returned()
	b.advance(time.Second)
	require.NotEqual(t, l.ID, b.link.next(acquires).command.Acquire.LeaseRequests[0].Lease)
}

// The session is refused after a set has granted a waiting request, and before another one has
// said that the request is not in the queue any more. Nobody asks for its place then.
func TestARefusedSessionAsksForNoPlaceInAQueue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.version++
	b.keeper.Nudged(b.at())
	before := b.link.next(fetches) // it does not ask about the request
	key, asked := b.enqueued(b.patiently())
	l := grants(asked)[0]
	before.set(node.Set{Version: b.at(), Remaining: b.budget.TTL, Leases: []node.SetLease{{Lease: l, OwnRemaining: -1}}})
	b.claimed(key, l)
	b.link.next(queuePolls)
	b.refusedSession()
	b.advance(time.Minute)
	b.advance(time.Minute)
	require.Zero(t, b.link.asked(queuePolls))
}

// A node that was revoked does not work on until its time is over: not when a
// heartbeat tells, and not when a registration does, after a restart too.
func TestARevokedNodeStopsAtOnceAndSaysWhy(t *testing.T) {
	t.Parallel()
	revoked := lease.Answer{Code: lease.Rejected, Reason: lease.NodeRevoked, Detail: "node node-a was revoked by person:sre: stolen"}
	for name, notify := range map[string]func(*bench){
		"by a heartbeat": func(b *bench) {
			b.advance(b.budget.Interval)
			b.link.next(beats).answer(revoked)
		},
		"by a registration": func(b *bench) { b.keeper.Waiting(revoked) },
		"after a restart": func(b *bench) {
			b.restart()
			b.keeper.Waiting(revoked)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, _ := b.own(b.request())
			notify(b)
			lost := b.until(key, ownership.Lost)
			require.Equal(t, ownership.Revoked, lost.Reason)
			require.Contains(t, lost.Detail, "by person:sre: stolen")
			b.turn()
			require.Contains(t, b.keeper.Status().Detail, "node-revoked")
		})
	}
}
