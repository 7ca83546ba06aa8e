package poll_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

func TestUntilEndsAtTheFirstSuccessOrAfterTheTimeout(t *testing.T) {
	for _, c := range []struct {
		readyAfter, took time.Duration
		succeeds         bool
	}{
		{0, 0, true},
		{1500 * time.Millisecond, 2 * time.Second, true},
		{time.Hour, 11 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			require.Equal(t, c.succeeds, poll.Until(10*time.Second, time.Second, func() bool { return time.Since(began) >= c.readyAfter }))
			require.Equal(t, c.took, time.Since(began))
		})
	}
}
