package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// rejectByRateLimit rejects the next request because of a rate limit.
func (b *testBed) rejectByRateLimit(retry time.Duration) {
	limited := lease.Answer{Code: lease.Busy, Reason: lease.RateLimited, Detail: "too many", RetryAfter: retry}
	b.applyEvent(node.Reply{To: b.takeMessage(isAcquire), Answer: limited})
}

func TestALimitedRequestIsSentAgainAfterItsTimeToRetry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	b.rejectByRateLimit(2 * time.Second)
	require.Equal(t, ownership.Waiting, b.currentTerm(key).State)
	require.Equal(t, "rate-limited: too many", b.currentTerm(key).Detail)
	b.advanceClock(2*time.Second - time.Millisecond)
	require.False(t, b.hasPending(isAcquire))
	b.advanceClock(time.Second)
	require.True(t, b.hasPending(isAcquire))
}

func TestALimitedRequestEndsAtOnceIfItsWaitIsShorterThanTheTimeToRetry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	b.rejectByRateLimit(2 * time.Hour)
	require.Equal(t, ownership.WaitTimeout, b.notices[key].Reason)
	require.Equal(t, "rate-limited: too many; retry in 2h0m0s", b.notices[key].Detail)
	require.Equal(t, b.now.Boot.Add(2*time.Hour), b.notices[key].RetryAt)
}

func TestALimitedRequestKeepsItsTextUntilTheCauseChanges(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	reject := func(reason lease.Reason, detail string) string {
		limited := lease.Answer{Code: lease.Busy, Reason: reason, Detail: detail, RetryAfter: time.Second}
		b.applyEvent(node.Reply{To: b.takeMessage(isAcquire), Answer: limited})
		shown := b.currentTerm(key).Detail
		b.advanceClock(3 * time.Second)
		return shown
	}
	first := reject(lease.QuotaExceeded, "has 12 waiting requests")
	require.Equal(t, first, reject(lease.QuotaExceeded, "has 11 waiting requests"))
	require.Equal(t, "rate-limited: too many", reject(lease.RateLimited, "too many"))
}

func TestAcquire_IsRefusedBeforeTheFetchOfTheSetWouldBe(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first, _ := b.acquireHold()
	for range lease.MaxKnown/2 - 1 {
		b.queueRequest()
	}

	key := b.startRequest()
	require.False(t, b.hasPending(isAcquire))
	require.Equal(t, ownership.Refused, b.notices[key].Reason)
	require.Equal(t, string(lease.QuotaExceeded), b.notices[key].Cause)

	b.releaseHold(first)
	b.startRequest()
	require.True(t, b.hasPending(isAcquire))
}
