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
	b.startRequest()
	late := b.newGrant()
	b.applyEvent(node.Registered{Session: "another", LockDelay: b.cfg.Budget.LockDelay, SentAt: b.now.Boot})
	before := b.workItems
	b.applyEvent(late)
	require.Equal(t, before, b.workItems)
}

func TestAClockEventShowsAHoldAsUncertain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	b.now.Wall = b.now.Wall.Add(time.Hour)
	b.applyEvent(node.Tick{})
	require.Equal(t, ownership.Uncertain, b.currentTerm(key).State)
}

func TestFC103_AReleaseWaitsUntilTheGateHasDrained(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	w := b.node.Step(b.now, node.Release{Hold: key})
	require.Equal(t, []ownership.Key{key}, w.Drain)
	w.Drain = nil // a call is in flight
	b.performWork(&w)
	require.False(t, b.hasPending(isRelease))
	b.applyEvent(node.Drained{Hold: key})
	require.True(t, b.hasPending(isRelease))
}

func TestFC90_AReleaseThatChangedNothingExplainsNoVersion(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	before := b.version
	b.applyEvent(node.Release{Hold: key})
	b.version.Version++
	b.applyEvent(b.newReply(b.takeMessage(isRelease), lease.AlreadyEnded, nil))
	require.Equal(t, before, b.node.Status().Version)
}

func TestFC92_AnOvertakenSetReleasesNothingAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.applyEvent(node.Denied{})
	b.releaseHold(key)
	b.version.Version--
	b.deliverSet(l)
	require.False(t, b.hasPending(isRelease))
}

func TestFC92_ARepeatedAnswerToAClaimOpensNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	b.applyEvent(b.newGrant())
	repeated := b.newReply(b.takeMessage(isClaim), lease.Claimed, nil)
	repeated.Answer.Remaining = 0
	b.applyEvent(repeated)
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
	b.renewSession()
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
}

func TestAGrantWaitsForACertainSession(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.advanceClock(b.cfg.Budget.UncertainAfter)
	key := b.startRequest()
	b.applyEvent(b.newGrant())
	b.version.Version++ // so the response to the claim extends nothing
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, nil))
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
}

func TestFC57_ALateRenewalCountsFromItsOwnHeartbeat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.advanceClock(b.cfg.Budget.Interval)
	sentAt := b.now.Boot
	b.advanceClock(b.cfg.Budget.UncertainAfter)
	b.renewSession()
	require.Equal(t, sentAt, b.node.Status().Confirmed)
}

func TestFC57_ALateRefusalEndsNoSession(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.advanceClock(b.cfg.Budget.Interval)
	late := b.takeMessage(isHeartbeat)
	b.advanceClock(b.cfg.Budget.UncertainAfter)
	b.applyEvent(node.Reply{To: late, Answer: lease.Answer{Code: lease.Rejected, Reason: lease.SessionUnknown}})
	require.NotEmpty(t, b.node.Status().Session)
}

func TestHeartbeat_SyncsOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.acquireHold()
	before := b.syncs
	for range 3 {
		b.advanceClock(b.cfg.Budget.Interval)
		b.renewSession()
	}
	require.Equal(t, before+1, b.syncs)
}

func TestResumedSession_RenewsWithoutAWrite(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.isDiskStalled = true
	b.applyEvent(node.Disconnected{})
	b.applyEvent(node.Registered{Session: b.node.Status().Session, Resumed: true, LockDelay: b.cfg.Budget.LockDelay})
	require.True(t, b.hasPending(isHeartbeat))
}

func TestASessionThatWasNotStoredIsNotUsed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.restartNode()
	b.diskErr = errors.New("no space left on device")
	b.applyEvent(node.Registered{Session: "session", Resumed: true, LockDelay: b.cfg.Budget.LockDelay})
	require.Empty(t, b.sent)
}

func TestFC99_ANonceThatHadASessionIsNotUsedAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.stored.Nonce = b.stored.Session.Nonce
	b.restartNode()
	r, _ := b.node.Registration()
	require.NotEqual(t, r.ResumeNonce, r.Nonce)
}

func TestARequestOutlivesEveryRefusalOfItsSession(t *testing.T) {
	t.Parallel()
	for _, why := range []lease.Reason{lease.SessionExpired, lease.SessionEnded, lease.SessionUnknown, lease.WrongNonce} {
		b := setup(t)
		key := b.startRequest()
		b.applyEvent(node.Reply{To: b.takeMessage(isAcquire), Answer: lease.Answer{Code: lease.Rejected, Reason: why}})
		require.Equal(t, ownership.Waiting, b.currentTerm(key).State, why)
		b.advanceClock(time.Second)
		require.True(t, b.hasPending(isAcquire), why)
	}
}
