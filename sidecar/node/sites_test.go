package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	belongs    = "acme/environment:prod belongs to site west"
	unanswered = "east came back and has no response from west, which may own acme/* now"
	handedOver = "acme/* is being handed over to site west"
)

// deliverPosition delivers a set that has the queue position of one request.
func (b *testBed) deliverPosition(s node.QueueStatus) {
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	b.applyEvent(node.Reply{
		To:  b.takeMessage(isFetch),
		Set: node.Set{Version: b.version, Remaining: b.cfg.Budget.TTL, Waiting: []node.QueueStatus{s}},
	})
}

// rejectHeartbeats lets time pass in which each heartbeat gets the error that the site waits.
func (b *testBed) rejectHeartbeats(d time.Duration) {
	until := b.now.Boot.Add(d)
	for b.now.Boot.Before(until) {
		b.advanceClock(50 * time.Millisecond)
		if b.hasPending(isHeartbeat) {
			b.applyEvent(node.Reply{
				To:  b.takeMessage(isHeartbeat),
				Err: fmt.Errorf("send heartbeat: %w", &node.SiteWaitsError{Why: unanswered}),
			})
		}
	}
}

func TestARefusalNamesTheOtherSite(t *testing.T) {
	t.Parallel()
	b := setup(t)
	direct := b.startRequest()
	b.applyEvent(node.Reply{
		To:     b.takeMessage(isAcquire),
		Answer: lease.Answer{Code: lease.Rejected, Reason: lease.OtherSite, Site: "west", Detail: belongs},
	})
	waited := b.queueRequest()
	b.deliverPosition(node.QueueStatus{
		Place:  *b.currentTerm(waited).Place,
		State:  waitqueue.Left,
		Reason: lease.OtherSite,
		Site:   "west",
		Detail: belongs,
	})
	for _, key := range []ownership.Key{direct, waited} {
		got := b.notices[key].Term
		require.Equal(t, []any{ownership.OtherSite, "west", belongs}, []any{got.Reason, got.Site, got.Detail})
	}
}

func TestARequestThatWaitsForAHandoverSaysSoToItsEnd(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.queueRequest()
	id := b.currentTerm(key).Place.Request
	b.applyEvent(node.Reply{
		To: b.takeMessage(isQueuePoll),
		QueueStatus: node.QueueStatus{
			State:  waitqueue.Waiting,
			HeldBy: &lease.Summary{Node: "node-b"},
			Place:  ownership.Place{Request: id, Parked: handedOver, ParkedFor: lease.Handover},
		},
	})
	b.deliverPosition(node.QueueStatus{Request: id, State: waitqueue.Waiting})
	require.Equal(t, ownership.Waiting, b.currentTerm(key).State)
	require.Equal(t, handedOver, b.currentTerm(key).Place.Parked, "a set knows nothing of domains")

	b.advanceClock(time.Hour)
	require.Equal(t, ownership.WaitTimeout, b.notices[key].Reason)
	require.Contains(t, b.notices[key].Detail, handedOver)
}

func TestAHoldThatItsSiteEndsIsLostWithTheReason(t *testing.T) {
	t.Parallel()
	reasons := map[lease.EndReason]ownership.Reason{lease.Moved: ownership.Moved, lease.Unconfirmed: ownership.SiteUnconfirmed}
	for end, want := range reasons {
		b := setup(t)
		key, l := b.acquireHold()
		l.State = lease.Draining
		l.EndReason = end
		l.EndDetail = "in words"
		b.version.Version++
		b.applyEvent(node.Nudged{Version: b.version})
		b.deliverSet(l)
		got := b.notices[key].Term
		require.Equal(t, []any{ownership.Lost, want, "in words"}, []any{got.State, got.Reason, got.Detail})
	}
}

func TestAGrantThatMovesBeforeItsUseIsAskedForAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, granted := b.startRequest(), b.newGrant()
	b.applyEvent(granted)
	l := *granted.Answer.Lease
	l.State, l.EndReason = lease.Draining, lease.Moved
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	b.deliverSet(l)
	b.advanceClock(time.Second)
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
	require.True(t, b.hasPending(isAcquire), "its answer names the site")
}

func TestAHoldOutlastsASiteThatWaitsForSeconds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	b.rejectHeartbeats(b.cfg.Budget.UncertainAfter - 600*time.Millisecond)
	require.Equal(t, unanswered, b.node.Status().Detail)
	b.advanceClock(500 * time.Millisecond)
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
	b.renewSession()
	require.Empty(t, b.node.Status().Detail)
}

func TestAHoldThatIsLostWhileItsSiteWaitsSaysWhy(t *testing.T) {
	t.Parallel()
	for name, waits := range map[string]func(*testBed, time.Duration){
		"to heartbeats": (*testBed).rejectHeartbeats,
		"to a registration, when the hold is uncertain already": func(b *testBed, d time.Duration) {
			b.applyEvent(node.Disconnected{})
			b.advanceClock(d)
			b.applyEvent(node.NotRegistered{Answer: lease.Answer{Code: lease.Busy, Reason: lease.SiteWaits, Detail: unanswered}})
		},
	} {
		b := setup(t)
		key, _ := b.acquireHold()
		waits(b, b.cfg.Budget.UncertainAfter+time.Second)
		got := b.currentTerm(key)
		require.Equal(t, []any{ownership.Uncertain, ownership.SiteWaits, unanswered}, []any{got.State, got.Reason, got.Detail}, name)
		waits(b, b.cfg.Budget.TTL)
		require.Equal(t, ownership.Lost, b.notices[key].State, name)
		require.Contains(t, b.notices[key].Detail, unanswered, name)
	}
}

func TestASiteThatStopsAnsweringIsNotSaidToWait(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	b.rejectHeartbeats(b.cfg.Budget.Interval + time.Second)
	b.applyEvent(node.Disconnected{})
	b.applyEvent(node.ConnectFailed{Why: "connection refused"})
	b.advanceClock(b.cfg.Budget.TTL)
	require.Equal(t, "not confirmed by the authority before the hard deadline", b.notices[key].Detail)
}

func TestWaitTimeout_KeepsTheAuthoritysReason(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := ownership.Key{1}
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	b.applyEvent(node.Start{
		Keys:    []ownership.Key{key},
		Request: node.Request{ScopeRequest: node.ScopeRequest{Scope: prod}, Wait: time.Second, Binding: node.Binding{Stream: true}},
	})
	queued := b.newReply(b.takeMessage(isAcquire), lease.Queued, nil)
	queued.Answer.Reason = lease.Switchover
	b.applyEvent(queued)
	b.advanceClock(time.Second)
	require.Equal(t, ownership.WaitTimeout, b.notices[key].Reason)
	require.Equal(t, "switchover", b.notices[key].Cause)
}

func TestLoss_KeepsTheAuthoritysReason(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.forceRelease(l)
	require.Equal(t, ownership.Revoked, b.notices[key].Reason)
	require.Equal(t, "force-released", b.notices[key].Cause)
}
