package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/client/clienttest"
)

func TestAwaitKey_ReturnsWhenTheExecutionEnds(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name       string
		waiterNode string
		outcome    idempotency.State
		want       idempotency.Code
	}{
		{"same node", "node-a", idempotency.Succeeded, idempotency.Replayed},
		{"other node", "node-b", idempotency.Succeeded, idempotency.Replayed},
		{"failure", "node-b", idempotency.FailedTerminal, idempotency.Replayed},
		{"unknown outcome", "node-b", idempotency.Unknown, idempotency.IsUnknown},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
				first, err := c.Node("node-a").Client().BeginKey(t.Context(), release("k"), request.Digest())
				require.NoError(t, err)
				waiter := c.Node(tc.waiterNode).Client()
				codes := make(chan idempotency.Code, 1)
				go func() {
					answer, _ := waiter.AwaitKey(t.Context(), release("k"), request.Digest(), time.Hour)
					codes <- answer.Code
				}()
				c.Advance(12500 * time.Millisecond)
				require.Empty(t, codes)

				require.NoError(t, first.Complete(t.Context(), idempotency.Outcome{State: tc.outcome}, false))
				synctest.Wait() // no time passes
				require.Len(t, codes, 1)
				require.Equal(t, tc.want, <-codes)
			})
		})
	}
}

func TestAwaitKey_ReturnsRunningAfterItsWait(t *testing.T) {
	t.Parallel()
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		caller := c.Node("node-a").Client()
		_, err := caller.BeginKey(t.Context(), release("k"), request.Digest())
		require.NoError(t, err)

		start := time.Now()
		answer, err := caller.AwaitKey(t.Context(), release("k"), request.Digest(), 7*time.Second)
		require.NoError(t, err)
		require.Equal(t, idempotency.Running, answer.Code)
		require.Equal(t, 7*time.Second, time.Since(start))

		_, err = caller.AwaitKey(t.Context(), release("k"), request.Digest(), 200*time.Hour)
		require.ErrorContains(t, err, "must be between 0 and 168h")
	})
}
