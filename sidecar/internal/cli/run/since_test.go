//go:build linux

package run

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func TestTheWaitCountsTowardsForOnlyWithSince(t *testing.T) {
	t.Parallel()
	const wait = 10 * time.Minute
	for name, c := range map[string]struct {
		started time.Duration // before the request; 0: no --since
		left    time.Duration
		said    string
	}{
		"without":          {left: time.Hour},
		"started before":   {started: 20 * time.Minute, left: 30 * time.Minute},
		"used up":          {started: 55 * time.Minute},
		"a clock is ahead": {started: 3 * time.Hour, left: 50 * time.Minute, said: "Check the clock"},
		"a clock is late":  {started: -3 * time.Hour, left: 50 * time.Minute},
	} {
		var said strings.Builder
		v := invocation{app: &cli.App{Err: &said}, clock: clock.System()}
		f := acquireFlags{limit: cli.Period{Time: time.Hour}}
		if c.started != 0 {
			require.NoError(t, f.parseSince(time.Now().Add(-c.started).UTC().Format(time.RFC3339)), name)
		}
		endsAt := f.findEndOfLease(v)
		if endsAt != 0 {
			endsAt = endsAt.Add(-wait)
		}
		left, err := f.remainingTime(v, endsAt)
		require.Equal(t, c.left == 0, err != nil, name)
		require.InDelta(t, c.left, left, float64(time.Minute), name)
		require.Contains(t, said.String(), c.said, name)
	}
}
