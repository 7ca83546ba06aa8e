package clock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
)

func TestNewBackoff_DoublesUpToTheLongestPause(t *testing.T) {
	pauses := clock.NewBackoff(time.Second, 5*time.Second, 0)

	for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
		require.Equal(t, seconds*time.Second, pauses.NextBackOff())
	}
	pauses.Reset()
	require.Equal(t, time.Second, pauses.NextBackOff())
}
