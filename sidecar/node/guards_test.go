package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAnAnswerOfAFormerSessionChangesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.start()
	late := b.grant()
	b.step(node.Registered{Session: "another", LockDelay: b.cfg.Budget.LockDelay, SentAt: b.now.Boot})
	before := b.pieces
	b.step(late)
	require.Equal(t, before, b.pieces)
}

func TestAClockEventShowsAHoldAsUncertain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own()
	b.now.Wall = b.now.Wall.Add(time.Hour)
	b.step(node.Tick{})
	require.Equal(t, ownership.Uncertain, b.term(key).State)
}

func TestFC103_AReleaseWaitsUntilTheGateHasDrained(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own()
	w := b.node.Step(b.now, node.Release{Hold: key})
	require.Equal(t, []ownership.Key{key}, w.Drain)
	w.Drain = nil // a call is in flight
	b.perform(&w)
	require.False(t, b.pendingMessages(releases))
	b.step(node.Drained{Hold: key})
	require.True(t, b.pendingMessages(releases))
}

func TestFC90_AReleaseThatChangedNothingExplainsNoVersion(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own()
	before := b.version
	b.step(node.Release{Hold: key})
	b.version.Version++
	b.step(b.reply(b.next(releases), lease.AlreadyEnded, nil))
	require.Equal(t, before, b.node.Status().Version)
}

func TestFC92_AnOvertakenSetReleasesNothingAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.step(node.Denied{})
	b.release(key)
	b.version.Version--
	b.set(l)
	require.False(t, b.pendingMessages(releases))
}

func TestFC92_ARepeatedAnswerToAClaimOpensNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.start()
	b.step(b.grant())
	repeated := b.reply(b.next(claims), lease.Claimed, nil)
	repeated.Answer.Remaining = 0
	b.step(repeated)
	require.Equal(t, ownership.Acquiring, b.term(key).State)
	b.beat()
	require.Equal(t, ownership.Owned, b.term(key).State)
}

func TestAGrantWaitsForACertainSession(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.advance(b.cfg.Budget.UncertainAfter)
	key := b.start()
	b.step(b.grant())
	b.version.Version++ // so the response to the claim extends nothing
	b.step(b.reply(b.next(claims), lease.Claimed, nil))
	require.Equal(t, ownership.Acquiring, b.term(key).State)
}

func TestFC57_AHeartbeatThatWasGivenUpConfirmsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	before := b.node.Status().Confirmed
	b.advance(b.cfg.Budget.Interval)
	b.advance(b.cfg.Budget.UncertainAfter)
	b.beat()
	require.Equal(t, before, b.node.Status().Confirmed)
}

func TestASessionThatWasNotStoredIsNotUsed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.restart()
	b.diskErr = errors.New("no space left on device")
	b.step(node.Registered{Session: "session", Resumed: true, LockDelay: b.cfg.Budget.LockDelay})
	require.Empty(t, b.sent)
}

func TestFC99_ANonceThatHadASessionIsNotUsedAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.stored.Nonce = b.stored.Session.Nonce
	b.restart()
	r, _ := b.node.Registration()
	require.NotEqual(t, r.ResumeNonce, r.Nonce)
}

func TestARequestOutlivesEveryRefusalOfItsSession(t *testing.T) {
	t.Parallel()
	for _, why := range []lease.Reason{lease.SessionExpired, lease.SessionEnded, lease.SessionUnknown, lease.WrongNonce} {
		b := setup(t)
		key := b.start()
		b.step(node.Reply{To: b.next(acquires), Answer: lease.Answer{Code: lease.Rejected, Reason: why}})
		require.Equal(t, ownership.Waiting, b.term(key).State, why)
		b.advance(time.Second)
		require.True(t, b.pendingMessages(acquires), why)
	}
}
