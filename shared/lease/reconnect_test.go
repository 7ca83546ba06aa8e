package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestIsReconnecting_LastsOnlyForTheFirstSecondsOfAReplica(t *testing.T) {
	t.Parallel()
	start := time.Date(2027, 1, 8, 3, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		ttl, renewed, now time.Duration // the last two count from the start
		end               lease.SessionEnd
		want              bool
	}{
		"just after the start":       {ttl: 15 * time.Second, renewed: -time.Minute, now: 4 * time.Second, want: true},
		"a whole ttl later":          {ttl: 5 * time.Second, renewed: -time.Minute, now: 5 * time.Second},
		"later, with a long ttl":     {ttl: time.Minute, renewed: -2 * time.Minute, now: 15 * time.Second},
		"silent for an hour before":  {ttl: 15 * time.Second, renewed: -time.Hour, now: time.Second},
		"renewed since the start":    {ttl: 15 * time.Second, renewed: time.Second, now: 4 * time.Second},
		"its session has been ended": {ttl: 15 * time.Second, renewed: -time.Minute, now: time.Second, end: lease.SessionRevoked},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := lease.Session{ID: "s", TTL: tc.ttl, ExpiresAt: start.Add(tc.renewed + tc.ttl), End: tc.end}
			require.Equal(t, tc.want, s.IsReconnecting(start, start.Add(tc.now)))
		})
	}
}
