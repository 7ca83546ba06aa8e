package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// limit refuses the next request by a rate.
func (b *bench) limit(retry time.Duration) {
	b.step(node.Reply{To: b.next(acquires), Answer: lease.Answer{Code: lease.Busy, Reason: lease.RateLimited, Detail: "too many", RetryAfter: retry}})
}

func TestALimitedRequestIsSentAgainAfterItsTimeToRetry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.start()
	b.limit(2 * time.Second)
	require.Equal(t, ownership.Waiting, b.term(key).State)
	require.Equal(t, "rate-limited: too many", b.term(key).Detail)
	b.advance(2*time.Second - time.Millisecond)
	require.False(t, b.pendingMessages(acquires))
	b.advance(time.Second)
	require.True(t, b.pendingMessages(acquires))
}

func TestALimitedRequestEndsAtOnceIfItsWaitIsShorterThanTheTimeToRetry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.start()
	b.limit(2 * time.Hour)
	require.Equal(t, ownership.WaitTimeout, b.told[key].Reason)
	require.Equal(t, "rate-limited: too many; retry in 2h0m0s", b.told[key].Detail)
	require.Equal(t, b.now.Boot.Add(2*time.Hour), b.told[key].RetryAt)
}
