package clock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
)

func TestRepeatLooksUntilItEndsOrIsStopped(t *testing.T) {
	t.Parallel()
	type other struct{ clock.Clock }
	for _, c := range []clock.Clock{clock.System(), other{clock.System()}} {
		synctest.Test(t, func(t *testing.T) {
			start, polls := time.Now(), make(chan time.Duration, 10)
			poll := func() time.Duration {
				polls <- time.Since(start)
				return 3*time.Second - time.Since(start)
			}
			clock.Repeat(c, time.Minute, poll)()
			stop := clock.Repeat(c, time.Second, poll)
			<-time.After(time.Hour)
			stop()
			require.Len(t, polls, 2)
			require.Equal(t, []time.Duration{time.Second, 3 * time.Second}, []time.Duration{<-polls, <-polls})
		})
	}
}
