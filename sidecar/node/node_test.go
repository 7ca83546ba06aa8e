package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAFullDiskOpensNoGateAndIsNamed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	held, _ := b.acquireHold()
	b.diskErr = errors.New("no space left on device")
	key := b.startRequest()
	b.applyEvent(b.newGrant())
	require.Equal(t, ownership.Refused, b.notices[key].Reason)
	require.Contains(t, b.notices[key].Detail, "no space left")
	require.False(t, b.hasPending(isClaim))
	require.True(t, b.hasPending(isRelease), "the grant goes back")
	for range b.cfg.Budget.TTL/b.cfg.Budget.Interval - 1 {
		b.advanceClock(b.cfg.Budget.Interval)
		b.renewSession()
	}
	require.Equal(t, ownership.Owned, b.currentTerm(held).State)
	b.advanceClock(b.cfg.Budget.HardDeadline())
	require.False(t, b.hasPending(isHeartbeat))
	require.Equal(t, ownership.Lost, b.notices[held].State)
	require.Contains(t, b.notices[held].Detail, "no space left")
}

func TestOnWaitTimeout_NamesAFullDisk(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.diskErr = errors.New("no space left on device")
	b.advanceClock(b.cfg.Budget.TTL)
	key := b.startRequest()

	b.advanceClock(2 * time.Hour)

	require.Equal(t, "the sidecar cannot write to its data directory: no space left on device", b.notices[key].Detail)
}

func withHook(c *node.Config) { c.Resets = func(scope.Scope) bool { return true } }

func TestFC90_ALossIsNotAppliedWhileTheResetHookRuns(t *testing.T) {
	t.Parallel()
	b := setup(t, withHook)
	key, l := b.acquireHold()
	before := b.version
	b.applyEvent(node.Release{Hold: key})
	require.Equal(t, 1, b.hooks)
	b.forceRelease(l)
	require.Equal(t, before, b.renewSession())
	b.applyEvent(node.ResetEnded{Hold: key, Reset: node.Reset{Result: node.ResetInterrupted}})
	require.Equal(t, b.version, b.renewSession())
}

func TestI5_NoResetHookBeginsUnderALeaseThatEndedDuringItsRelease(t *testing.T) {
	t.Parallel()
	b := setup(t, withHook)
	key, l := b.acquireHold()
	w := b.node.Step(b.now, node.Release{Hold: key}) // a call is still in flight
	b.forceRelease(l)
	b.performWork(&w)
	require.Zero(t, b.hooks)
	require.Equal(t, lease.CallerGone, b.takeMessage(isRelease).Command.Release.Why)
}

func TestFC92_ALateClaimOpensNothingThatASetHasLacked(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	b.applyEvent(b.newGrant())
	late := b.newReply(b.takeMessage(isClaim), lease.Claimed, nil)
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	b.deliverSet()
	b.applyEvent(late)
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
}

func TestFC12_WorkIsUnknownAfterTheEndOfItsSessionAndACrash(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: "migrate"}})
	b.advanceClock(b.cfg.Budget.Interval)
	b.applyEvent(node.Reply{To: b.takeMessage(isHeartbeat), Answer: lease.Answer{Code: lease.Rejected, Reason: lease.SessionEnded}})
	require.Empty(t, b.leftEffects, "it may still end by itself")
	b.restartNode()
	require.Len(t, b.leftEffects, 1)
	require.Equal(t, l.ID, b.leftEffects[0].Lease)
}

func TestAGrantThatTheFormerProcessDidNotClaimGoesBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, granted := b.startRequest(), b.newGrant()
	b.applyEvent(granted)
	b.restartNode()
	b.registerSession(true, *granted.Answer.Lease)
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)
	require.True(t, b.hasPending(isRelease))
}

func TestARefusedReleaseIsMadeAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.applyEvent(node.Release{Hold: key})
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.Rejected, nil))
	b.advanceClock(b.cfg.Budget.Interval)
	b.renewSession()
	b.deliverSet(l)
	require.Equal(t, l.ID, b.takeMessage(isRelease).Command.Release.Lease)
}

func TestFC90_NoWorkBeginsUnderALostHold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.forceRelease(l)
	require.Equal(t, b.version, b.renewSession(), "the scope may be another node's now")
	attach := node.Attach{Hold: key, Binding: node.Binding{Stream: true}}
	require.NoError(t, b.node.Step(b.now, attach).Answer.Err, "its caller may still learn why")
	attach.Binding.Work = "migrate"
	require.ErrorIs(t, b.node.Step(b.now, attach).Answer.Err, node.ErrNoHold)
}

func TestI5_NoResetHookRunsUnderAnUnclaimedGrantAfterARestart(t *testing.T) {
	t.Parallel()
	b := setup(t, withHook)
	key, granted := b.startRequest(), b.newGrant()
	b.applyEvent(granted)
	b.applyEvent(node.Release{Hold: key})
	b.restartNode()
	b.registerSession(true, *granted.Answer.Lease)
	require.Zero(t, b.hooks)
	require.True(t, b.hasPending(isRelease))
}

func TestFC38_ASecondReleaseKeepsTheEnding(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	ending := node.Ending{Succeeded: true, HandOnTo: "heir"}
	w := b.node.Step(b.now, node.Release{Hold: key, Ending: ending}) // a call is still in flight
	b.applyEvent(node.Release{Hold: key})
	b.performWork(&w)
	require.Equal(t, ending, b.takeMessage(isRelease).Command.Release.Ending)
}

func TestI8_ARepeatDoesNotOwnAPartOfItsRequest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	one, _ := scope.Parse("acme/environment:one")
	two, _ := scope.Parse("acme/environment:two")
	r := node.Request{Scope: one, More: []node.ScopeRequest{{Scope: two}}, CommandID: "command"}
	b.applyEvent(node.Start{Request: r, Keys: []ownership.Key{{1}, {2}}})
	granted := b.newGrant()
	granted.Answer.More = []lease.Lease{{ID: granted.To.Command.Acquire.LeaseRequests[1].Lease, Scope: two}}
	b.applyEvent(granted)
	for range 2 {
		b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, nil))
	}
	b.releaseHold(ownership.Key{2})
	b.restartNode()
	again := b.node.Step(b.now, node.Start{Request: r, Keys: []ownership.Key{{3}, {4}}})
	require.ErrorAs(t, again.Answer.Err, new(*node.CommandIDError))
}

func TestARefusedReleaseIsMadeAgainOnABusyNode(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.applyEvent(node.Release{Hold: key})
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.Rejected, nil))
	b.advanceClock(b.cfg.Budget.Interval)
	b.renewSession()
	overtaken := node.Reply{To: b.takeMessage(isFetch), Set: node.Set{Version: b.version, Leases: []node.SetLease{{Lease: l}}}}
	b.acquireHold()
	b.applyEvent(overtaken)
	require.Equal(t, l.ID, b.takeMessage(isRelease).Command.Release.Lease)
}

func TestACloseIsAnsweredWhenItsSessionEndsFirst(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.applyEvent(node.Close{})
	w := b.node.Step(b.now, node.NotRegistered{Answer: lease.Answer{Reason: lease.NodeRevoked}})
	require.Equal(t, &node.Result{}, w.Closed)
}

func TestWaitTimeout_NamesTheResetAndNotTheFormerHolder(t *testing.T) {
	t.Parallel()
	const cleaning = "cleaning: its lease expired"
	b := setup(t)
	key := b.queueRequest()
	id := b.currentTerm(key).Place.Request
	b.applyEvent(node.Reply{
		To: b.takeMessage(isQueuePoll),
		QueueStatus: node.QueueStatus{
			State:  waitqueue.Waiting,
			HeldBy: &lease.Summary{Node: "node-b"},
			Place:  ownership.Place{Request: id},
		},
	})
	b.deliverPosition(node.QueueStatus{
		Request: id, Parked: cleaning, ParkedFor: lease.ScopeCleaning,
		State: waitqueue.Waiting,
	})

	b.advanceClock(time.Hour)
	require.Equal(t, ownership.WaitTimeout, b.notices[key].Reason)
	require.Contains(t, b.notices[key].Detail, cleaning)
	require.Nil(t, b.notices[key].Successor)
}
