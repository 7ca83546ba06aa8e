package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAFullDiskOpensNoGateAndIsNamed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	held, _ := b.own()
	b.diskErr = errors.New("no space left on device")
	key := b.start()
	b.step(b.grant())
	require.Equal(t, ownership.Refused, b.told[key].Reason)
	require.Contains(t, b.told[key].Detail, "no space left")
	require.False(t, b.pendingMessages(claims))
	require.True(t, b.pendingMessages(releases), "the grant goes back")
	b.advance(b.cfg.Budget.HardDeadline())
	require.False(t, b.pendingMessages(beats))
	require.Equal(t, ownership.Lost, b.told[held].State)
	require.Contains(t, b.told[held].Detail, "no space left")
}

func TestOnWaitTimeout_NamesAFullDisk(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.diskErr = errors.New("no space left on device")
	b.advance(b.cfg.Budget.TTL)
	key := b.start()

	b.advance(2 * time.Hour)

	require.Equal(t, "the sidecar cannot write to its data directory: no space left on device", b.told[key].Detail)
}

func withHook(c *node.Config) { c.Resets = func(scope.Scope) bool { return true } }

func TestFC90_ALossIsNotAppliedWhileTheResetHookRuns(t *testing.T) {
	t.Parallel()
	b := setup(t, withHook)
	key, l := b.own()
	before := b.version
	b.step(node.Release{Hold: key})
	require.Equal(t, 1, b.hooks)
	b.force(l)
	require.Equal(t, before, b.beat())
	b.step(node.ResetEnded{Hold: key, Reset: node.Reset{Result: node.ResetInterrupted}})
	require.Equal(t, b.version, b.beat())
}

func TestI5_NoResetHookBeginsUnderALeaseThatEndedDuringItsRelease(t *testing.T) {
	t.Parallel()
	b := setup(t, withHook)
	key, l := b.own()
	w := b.node.Step(b.now, node.Release{Hold: key}) // a call is still in flight
	b.force(l)
	b.perform(&w)
	require.Zero(t, b.hooks)
	require.Equal(t, lease.CallerGone, b.next(releases).Command.Release.Why)
}

func TestFC92_ALateClaimOpensNothingThatASetHasLacked(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.start()
	b.step(b.grant())
	late := b.reply(b.next(claims), lease.Claimed, nil)
	b.version.Version++
	b.step(node.Nudged{Version: b.version})
	b.set()
	b.step(late)
	require.Equal(t, ownership.Acquiring, b.term(key).State)
}

func TestFC12_WorkIsUnknownAfterTheEndOfItsSessionAndACrash(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.step(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: "migrate"}})
	b.advance(b.cfg.Budget.Interval)
	b.step(node.Reply{To: b.next(beats), Answer: lease.Answer{Code: lease.Rejected, Reason: lease.SessionEnded}})
	require.Empty(t, b.left, "it may still end by itself")
	b.restart()
	require.Len(t, b.left, 1)
	require.Equal(t, l.ID, b.left[0].Lease)
}

func TestAGrantThatTheFormerProcessDidNotClaimGoesBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, granted := b.start(), b.grant()
	b.step(granted)
	b.restart()
	b.register(true, *granted.Answer.Lease)
	require.Equal(t, ownership.Lost, b.term(key).State)
	require.True(t, b.pendingMessages(releases))
}

func TestARefusedReleaseIsMadeAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.step(node.Release{Hold: key})
	b.step(b.reply(b.next(releases), lease.Rejected, nil))
	b.advance(b.cfg.Budget.Interval)
	b.beat()
	b.set(l)
	require.Equal(t, l.ID, b.next(releases).Command.Release.Lease)
}

func TestFC90_NoWorkBeginsUnderALostHold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.force(l)
	require.Equal(t, b.version, b.beat(), "the scope may be another node's now")
	attach := node.Attach{Hold: key, Binding: node.Binding{Stream: true}}
	require.NoError(t, b.node.Step(b.now, attach).Answer.Err, "its caller may still learn why")
	attach.Binding.Work = "migrate"
	require.ErrorIs(t, b.node.Step(b.now, attach).Answer.Err, node.ErrNoHold)
}

func TestI5_NoResetHookRunsUnderAnUnclaimedGrantAfterARestart(t *testing.T) {
	t.Parallel()
	b := setup(t, withHook)
	key, granted := b.start(), b.grant()
	b.step(granted)
	b.step(node.Release{Hold: key})
	b.restart()
	b.register(true, *granted.Answer.Lease)
	require.Zero(t, b.hooks)
	require.True(t, b.pendingMessages(releases))
}

func TestFC38_ASecondReleaseKeepsTheEnding(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own()
	ending := node.Ending{Succeeded: true, HandOnTo: "heir"}
	w := b.node.Step(b.now, node.Release{Hold: key, Ending: ending}) // a call is still in flight
	b.step(node.Release{Hold: key})
	b.perform(&w)
	require.Equal(t, ending, b.next(releases).Command.Release.Ending)
}

func TestI8_ARepeatDoesNotOwnAPartOfItsRequest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	one, _ := scope.Parse("acme/environment:one")
	two, _ := scope.Parse("acme/environment:two")
	r := node.Request{Ask: node.Ask{Scope: one}, More: []node.Ask{{Scope: two}}, CommandID: "command"}
	b.step(node.Start{Request: r, Keys: []ownership.Key{{1}, {2}}})
	granted := b.grant()
	granted.Answer.More = []lease.Lease{{ID: granted.To.Command.Acquire.Asks[1].Lease, Scope: two}}
	b.step(granted)
	for range 2 {
		b.step(b.reply(b.next(claims), lease.Claimed, nil))
	}
	b.release(ownership.Key{2})
	b.restart()
	again := b.node.Step(b.now, node.Start{Request: r, Keys: []ownership.Key{{3}, {4}}})
	require.ErrorAs(t, again.Answer.Err, new(*node.CommandIDError))
}

func TestARefusedReleaseIsMadeAgainOnABusyNode(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.step(node.Release{Hold: key})
	b.step(b.reply(b.next(releases), lease.Rejected, nil))
	b.advance(b.cfg.Budget.Interval)
	b.beat()
	overtaken := node.Reply{To: b.next(fetches), Set: node.Set{Version: b.version, Leases: []node.SetLease{{Lease: l}}}}
	b.own()
	b.step(overtaken)
	require.Equal(t, l.ID, b.next(releases).Command.Release.Lease)
}

func TestACloseIsAnsweredWhenItsSessionEndsFirst(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.step(node.Close{})
	w := b.node.Step(b.now, node.NotRegistered{Answer: lease.Answer{Reason: lease.NodeRevoked}})
	require.Equal(t, &node.Result{}, w.Closed)
}

func TestWaitTimeout_NamesTheResetAndNotTheFormerHolder(t *testing.T) {
	t.Parallel()
	const cleaning = "cleaning: its lease expired"
	b := setup(t)
	key := b.wait()
	id := b.term(key).Place.Request
	b.step(node.Reply{To: b.next(queuePolls), Standing: node.Standing{
		State: waitqueue.Waiting, HeldBy: &lease.Summary{Node: "node-b"}, Place: ownership.Place{Request: id},
	}})
	b.lists(node.Standing{Place: ownership.Place{Request: id, Parked: cleaning, ParkedFor: lease.ScopeCleaning}, State: waitqueue.Waiting})

	b.advance(time.Hour)
	require.Equal(t, ownership.WaitTimeout, b.told[key].Reason)
	require.Contains(t, b.told[key].Detail, cleaning)
	require.Nil(t, b.told[key].Successor)
}
