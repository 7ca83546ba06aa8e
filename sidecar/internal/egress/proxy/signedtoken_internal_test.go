package proxy

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// countingSigner signs "1", "2" and so on, until it is down.
type countingSigner struct {
	n    int
	down bool
}

func (c *countingSigner) SignToken(context.Context, ownership.Term) (string, time.Duration, error) {
	if c.down {
		return "", 0, errors.New("unreachable")
	}
	c.n++
	return strconv.Itoa(c.n), time.Hour, nil
}

// TestASignedTokenIsRenewedInTimeAndNeverShownTooLate by boottime: a machine that
// slept does not believe an old one.
func TestASignedTokenIsRenewedInTimeAndNeverShownTooLate(t *testing.T) {
	t.Parallel()
	now, authority := clocktest.New(time.Unix(1e9, 0)), &countingSigner{}
	k := newTokenCache(Config{Signer: authority, Clock: now, TTL: time.Minute})
	for _, step := range []struct {
		sleep time.Duration
		down  bool
		want  string
	}{
		{0, false, "1"}, {29 * time.Minute, true, "1"}, {time.Minute, false, "2"}, {31 * time.Minute, true, "2"},
		{13 * time.Minute, true, "2"}, {time.Minute, true, ""}, {0, false, "3"},
	} {
		now.Sleep(step.sleep)
		authority.down = step.down
		got, err := k.getOrFetch(ownership.Term{Lease: "L1"})
		require.Equal(t, step.want, got)
		require.Equal(t, step.want == "", err != nil)
	}
	now.Sleep(time.Hour)
	_, err := k.getOrFetch(ownership.Term{Lease: "L2"})
	require.NoError(t, err)
	require.Len(t, k.byLease, 1, "what is over is forgotten")
}
