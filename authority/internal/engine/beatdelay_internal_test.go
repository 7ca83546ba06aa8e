package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyAFewQueuedHeartbeatsWaitForMore(t *testing.T) {
	t.Parallel()
	require.Equal(t, 8*time.Millisecond, computeBeatDelay(1, 3, 2*time.Millisecond))
	require.Zero(t, computeBeatDelay(1, 0, 0), "an idle engine")
	require.Zero(t, computeBeatDelay(1, enoughBeats, 0), "a long queue")
	require.Zero(t, computeBeatDelay(enoughBeats, 1, 0), "a large statement")
	require.Zero(t, computeBeatDelay(1, 3, time.Second), "a slow store")
}
