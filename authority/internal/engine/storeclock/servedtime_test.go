package storeclock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestServedTimeIsNeverMoreThanTheTimeSinceTheRenewal(t *testing.T) {
	s := lease.Session{ID: "S", ExpiresAt: time.Unix(1000, 0)}
	expired, none := map[string]time.Time{s.ID: s.ExpiresAt}, storeclock.ParseServedTime("")
	advance := func(own, stored *storeclock.ServedTime) *storeclock.ServedTime {
		return own.Advance(time.Second, storeclock.ParseServedTime(stored.Text()), "history", expired)
	}

	a := advance(none, none)
	require.Zero(t, a.SinceRenewal(s), "the first sweep")
	b := advance(none, a)
	a = advance(a, b)
	b = advance(b, a)
	require.Equal(t, time.Second, b.SinceRenewal(s), "two replicas have served the same second")
	require.Equal(t, 2*time.Second, advance(advance(none, b), b).SinceRenewal(s), "a restart continues the count")
	require.Zero(t, b.Advance(time.Second, b, "after a failover", expired).SinceRenewal(s))

	s.ExpiresAt = s.ExpiresAt.Add(time.Microsecond)
	require.Zero(t, b.SinceRenewal(s), "renewed since the sweep")
	expired[s.ID] = s.ExpiresAt
	require.Zero(t, advance(b, b).SinceRenewal(s), "renewed, and expired by a clock that runs ahead")
}

func TestTheStoreClockIsTrustedOnlyIfItAgreesAndWasNotStepped(t *testing.T) {
	began := time.Unix(1000, 0)
	w := storeclock.New(storeclock.Config{LockDelay: 4 * time.Second, Interval: 3 * time.Second, MaxTTL: time.Minute})
	var at boottime.Instant
	observe := func(after, ahead time.Duration) (own time.Time) {
		at = boottime.Instant(after)
		w, _ = w.Observe(storeclock.Reading{Store: began.Add(after + ahead), Asked: at, Answered: at})
		return began.Add(after + ahead)
	}
	require.False(t, w.IsTrusted(at, began))
	now := observe(0, 0)
	require.True(t, w.IsTrusted(at, now.Add(time.Second)))
	require.False(t, w.IsTrusted(at, now.Add(2*time.Second)))
	require.False(t, w.IsTrusted(at, now.Add(-2*time.Second)))

	now = observe(time.Second, time.Hour)
	require.False(t, w.IsTrusted(at, now), "both clocks were stepped, as on one machine")
	now = observe(10*time.Second, time.Hour)
	require.False(t, w.IsTrusted(at, now), "a stall prolongs the pause of the step")
	now = observe(10*time.Minute, time.Hour)
	require.True(t, w.IsTrusted(at, now), "a stall long after the step")
}
