package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// restartedWaiter is a node whose previous process had one request in the queue.
type restartedWaiter struct {
	*testBed
	again node.Request // as its caller sends it to this process
	grant lease.Lease  // that the former request gets
}

func setupRestartedWaiter(t *testing.T) restartedWaiter {
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	w := restartedWaiter{testBed: setup(t)}
	w.again = node.Request{
		Scope:     prod,
		Holder:    lease.Holder{Kind: lease.HolderRun, ID: "deploy"},
		Wait:      time.Hour,
		CommandID: "command",
		Binding:   node.Binding{Stream: true},
		Lineage:   "build-7",
	}
	w.sendAgain()
	m := w.takeMessage(isAcquire)
	w.applyEvent(w.newReply(m, lease.Queued, nil))
	w.again.FormerRequest = m.Command.Acquire.Request
	w.again.Waited = time.Minute
	w.grant = lease.Lease{ID: m.Command.Acquire.LeaseRequests[0].Lease, Scope: prod, Exclusive: true, Epoch: 7, State: lease.Granted}
	w.restartNode()
	return w
}

func (w restartedWaiter) sendAgain() ownership.Key {
	key := ownership.NewKey()
	w.applyEvent(node.Start{Keys: []ownership.Key{key}, Request: w.again})
	return key
}

func (w restartedWaiter) refuseNext(why lease.Reason, holder *lease.Summary) {
	w.applyEvent(node.Reply{To: w.takeMessage(isAcquire), Answer: lease.Answer{Code: lease.Rejected, Reason: why, Holder: holder}})
}

func TestRestart_KeepsAGrantForTheCallerThatComesBack(t *testing.T) {
	t.Parallel()
	w := setupRestartedWaiter(t)
	w.registerSession(true, w.grant)
	key := w.sendAgain()
	w.deliverSet(w.grant)
	w.applyEvent(w.newReply(w.takeMessage(isClaim), lease.Claimed, &w.grant))
	require.Equal(t, ownership.Owned, w.currentTerm(key).State)
	require.Equal(t, w.grant.ID, w.currentTerm(key).Lease)
	require.False(t, w.hasPending(isAcquire) || w.hasPending(isCancel) || w.hasPending(isRelease))
}

func TestRestart_ResumesARequestByItsCommandID(t *testing.T) {
	t.Parallel()
	w := setupRestartedWaiter(t)
	w.registerSession(true)
	former := w.again
	w.again.FormerRequest = ""
	w.again.Holder.ID = "curl-4711"
	term := w.currentTerm(w.sendAgain())
	require.Equal(t, former.FormerRequest, term.Place.Request)
	require.Equal(t, former.Holder, term.Holder)
}

func TestRestart_GivesAGrantBackIfNobodyComes(t *testing.T) {
	t.Parallel()
	w := setupRestartedWaiter(t)
	w.registerSession(true, w.grant)
	w.advanceClock(5 * time.Second)
	w.applyEvent(w.newReply(w.takeMessage(isCancel), lease.AlreadyEnded, nil))
	w.deliverSet(w.grant)
	require.Equal(t, w.grant.ID, w.takeMessage(isRelease).Command.Release.Lease)
}

func TestRestart_ResumesOnlyTheSameRequestOfTheSameUser(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*node.Request){
		"user":    func(r *node.Request) { r.UID++ },
		"holder":  func(r *node.Request) { r.Holder.ID, r.CommandID = "other", "" },
		"lineage": func(r *node.Request) { r.Lineage = "build-8" },
		"ordinal": func(r *node.Request) { r.Ordinal = 3 },
	} {
		w := setupRestartedWaiter(t)
		w.registerSession(true, w.grant)
		change(&w.again)
		require.Nil(t, w.currentTerm(w.sendAgain()).Place, name)
	}
}

func TestRestart_DoesNotBlameTheCallerForAGrantThatHasTimedOut(t *testing.T) {
	t.Parallel()
	w := setupRestartedWaiter(t)
	w.registerSession(true)
	w.sendAgain()
	w.grant.State = lease.Ended
	w.grant.EndReason = lease.Unclaimed
	set := node.Set{Version: w.version, Remaining: w.cfg.Budget.TTL, Ended: []node.Ended{{Lease: w.grant}}}
	w.applyEvent(node.Reply{To: w.takeMessage(isFetch), Set: set})
	w.advanceClock(time.Second)
	require.False(t, w.takeMessage(isAcquire).Command.Acquire.MissedTurn)
}

// Data 0.5: its record of a waiting request is too short to resume that.
func TestRestart_RetriesADeadlockWithTheFormerRequest(t *testing.T) {
	t.Parallel()
	for _, why := range []lease.Reason{lease.SelfDeadlock, lease.Deadlock} {
		w := setupRestartedWaiter(t)
		former := w.stored.Waiting[0]
		w.stored.Waiting = []node.WaitingRecord{{Request: former.Request, Scopes: former.Scopes}}
		w.restartNode()
		w.registerSession(true, w.grant)
		require.True(t, w.hasPending(isRelease))
		key := w.sendAgain()
		w.refuseNext(why, &lease.Summary{Lease: w.grant.ID, Holder: w.again.Holder, Node: w.cfg.Node})
		w.advanceClock(time.Second)
		require.Equal(t, ownership.Acquiring, w.currentTerm(key).State, why)
		require.True(t, w.hasPending(isAcquire), why)
	}
}

func TestRestart_StillRefusesARealDeadlock(t *testing.T) {
	t.Parallel()
	for _, why := range []lease.Reason{lease.SelfDeadlock, lease.Deadlock} {
		w := setupRestartedWaiter(t)
		w.registerSession(false)
		key := w.sendAgain()
		w.refuseNext(why, &lease.Summary{Lease: "other", Holder: w.again.Holder, Node: "another node"})
		require.Equal(t, ownership.Reason(why), w.notices[key].Reason)
	}
}

func TestRestart_DoesNotCountTheRegistrationAgainstARequestWithoutAWait(t *testing.T) {
	t.Parallel()
	w := setupRestartedWaiter(t)
	w.again.Wait = 0
	w.again.FormerRequest = ""
	w.again.CommandID = ""
	key := w.sendAgain()
	w.advanceClock(4 * time.Second)
	w.registerSession(true)
	w.advanceClock(4 * time.Second)
	require.Equal(t, ownership.Acquiring, w.currentTerm(key).State)
}

// startPeer starts another job of the same lineage. Before the restart it has waited on the node, so it has no record.
func (w restartedWaiter) startPeer() ownership.Key {
	w.again.Holder.ID = "peer"
	w.again.CommandID = ""
	w.again.FormerRequest = ""
	return w.sendAgain()
}

func TestRestart_KeepsATurnIfAJobOfTheSameLineageComesBackFirst(t *testing.T) {
	t.Parallel()
	w := setupRestartedWaiter(t)
	w.registerSession(true)
	w.startPeer()
	require.False(t, w.hasPending(isAcquire), "the authority would refuse it when the former request is granted")
	key := w.sendAgain()
	require.Equal(t, w.again.FormerRequest, w.currentTerm(key).Place.Request)
}

func TestRestart_RetriesADeadlockWithTheFormerRequestOfTheSameLineage(t *testing.T) {
	t.Parallel()
	w := setupRestartedWaiter(t)
	w.registerSession(true, w.grant)
	peer := w.startPeer()
	w.advanceClock(5 * time.Second) // the caller of the former request does not come back
	w.advanceClock(time.Second)
	w.refuseNext(lease.SelfDeadlock, &lease.Summary{Lease: w.grant.ID, Holder: w.again.Holder, Node: w.cfg.Node})
	w.advanceClock(time.Second)
	require.Equal(t, ownership.Acquiring, w.currentTerm(peer).State)
	require.True(t, w.hasPending(isAcquire))
}
