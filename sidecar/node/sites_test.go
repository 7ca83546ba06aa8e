package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	belongs    = "acme/environment:prod belongs to site west"
	unanswered = "east came back and has no response from west, which may own acme/* now"
	handedOver = "acme/* is being handed over to site west"
)

// lists answers the next fetch with how one request stands.
func (b *bench) lists(s node.Standing) {
	b.version.Version++
	b.step(node.Nudged{Version: b.version})
	b.step(node.Reply{To: b.next(fetches), Set: node.Set{Version: b.version, Remaining: b.cfg.Budget.TTL, Waiting: []node.Standing{s}}})
}

// refusesBeats lets time pass in which the site answers each heartbeat that it waits.
func (b *bench) refusesBeats(d time.Duration) {
	for until := b.now.Boot.Add(d); b.now.Boot.Before(until); {
		if b.advance(50 * time.Millisecond); b.pendingMessages(beats) {
			b.step(node.Reply{To: b.next(beats), Err: fmt.Errorf("send heartbeat: %w", &node.SiteWaitsError{Why: unanswered})})
		}
	}
}

func TestARefusalNamesTheOtherSite(t *testing.T) {
	t.Parallel()
	b := setup(t)
	direct := b.start()
	b.step(node.Reply{To: b.next(acquires), Answer: lease.Answer{Code: lease.Rejected, Reason: lease.OtherSite, Site: "west", Detail: belongs}})
	waited := b.wait()
	b.lists(node.Standing{Place: *b.term(waited).Place, State: waitqueue.Left, Reason: lease.OtherSite, Site: "west", Detail: belongs})
	for _, key := range []ownership.Key{direct, waited} {
		got := b.told[key].Term
		require.Equal(t, []any{ownership.OtherSite, "west", belongs}, []any{got.Reason, got.Site, got.Detail})
	}
}

func TestARequestThatWaitsForAHandoverSaysSoToItsEnd(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.wait()
	id := b.term(key).Place.Request
	b.step(node.Reply{To: b.next(queuePolls), Standing: node.Standing{
		State: waitqueue.Waiting, HeldBy: &lease.Summary{Node: "node-b"}, Place: ownership.Place{Request: id, Parked: handedOver, ParkedFor: lease.Handover},
	}})
	b.lists(node.Standing{Place: ownership.Place{Request: id}, State: waitqueue.Waiting})
	require.Equal(t, ownership.Waiting, b.term(key).State)
	require.Equal(t, handedOver, b.term(key).Place.Parked, "a set knows nothing of domains")

	b.advance(time.Hour)
	require.Equal(t, ownership.WaitTimeout, b.told[key].Reason)
	require.Contains(t, b.told[key].Detail, handedOver)
}

func TestAHoldThatItsSiteEndsIsLostWithTheReason(t *testing.T) {
	t.Parallel()
	for end, want := range map[lease.EndReason]ownership.Reason{lease.Moved: ownership.Moved, lease.Unconfirmed: ownership.SiteUnconfirmed} {
		b := setup(t)
		key, l := b.own()
		l.State, l.EndReason, l.EndDetail = lease.Draining, end, "in words"
		b.version.Version++
		b.step(node.Nudged{Version: b.version})
		b.set(l)
		got := b.told[key].Term
		require.Equal(t, []any{ownership.Lost, want, "in words"}, []any{got.State, got.Reason, got.Detail})
	}
}

func TestAGrantThatMovesBeforeItsUseIsAskedForAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, granted := b.start(), b.grant()
	b.step(granted)
	l := *granted.Answer.Lease
	l.State, l.EndReason = lease.Draining, lease.Moved
	b.version.Version++
	b.step(node.Nudged{Version: b.version})
	b.set(l)
	b.advance(time.Second)
	require.Equal(t, ownership.Acquiring, b.term(key).State)
	require.True(t, b.pendingMessages(acquires), "its answer names the site")
}

func TestAHoldOutlastsASiteThatWaitsForSeconds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own()
	b.refusesBeats(b.cfg.Budget.UncertainAfter - 600*time.Millisecond)
	require.Equal(t, unanswered, b.node.Status().Detail)
	b.advance(500 * time.Millisecond)
	require.Equal(t, ownership.Owned, b.term(key).State)
	b.beat()
	require.Empty(t, b.node.Status().Detail)
}

func TestAHoldThatIsLostWhileItsSiteWaitsSaysWhy(t *testing.T) {
	t.Parallel()
	for name, waits := range map[string]func(*bench, time.Duration){
		"to heartbeats": (*bench).refusesBeats,
		"to a registration, when the hold is uncertain already": func(b *bench, d time.Duration) {
			b.step(node.Disconnected{})
			b.advance(d)
			b.step(node.NotRegistered{Answer: lease.Answer{Code: lease.Busy, Reason: lease.SiteWaits, Detail: unanswered}})
		},
	} {
		b := setup(t)
		key, _ := b.own()
		waits(b, b.cfg.Budget.UncertainAfter+time.Second)
		got := b.term(key)
		require.Equal(t, []any{ownership.Uncertain, ownership.SiteWaits, unanswered}, []any{got.State, got.Reason, got.Detail}, name)
		waits(b, b.cfg.Budget.TTL)
		require.Equal(t, ownership.Lost, b.told[key].State, name)
		require.Contains(t, b.told[key].Detail, unanswered, name)
	}
}

func TestASiteThatStopsAnsweringIsNotSaidToWait(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own()
	b.refusesBeats(b.cfg.Budget.Interval + time.Second)
	b.step(node.Disconnected{})
	b.step(node.ConnectFailed{Why: "connection refused"})
	b.advance(b.cfg.Budget.TTL)
	require.Equal(t, "not confirmed by the authority before the hard deadline", b.told[key].Detail)
}

func TestWaitTimeout_KeepsTheAuthoritysReason(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := ownership.Key{1}
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	b.step(node.Start{Keys: []ownership.Key{key}, Request: node.Request{Ask: node.Ask{Scope: prod}, Wait: time.Second, Binding: node.Binding{Stream: true}}})
	queued := b.reply(b.next(acquires), lease.Queued, nil)
	queued.Answer.Reason = lease.Switchover
	b.step(queued)
	b.advance(time.Second)
	require.Equal(t, ownership.WaitTimeout, b.told[key].Reason)
	require.Equal(t, "switchover", b.told[key].Cause)
}

func TestLoss_KeepsTheAuthoritysReason(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.force(l)
	require.Equal(t, ownership.Revoked, b.told[key].Reason)
	require.Equal(t, "force-released", b.told[key].Cause)
}
