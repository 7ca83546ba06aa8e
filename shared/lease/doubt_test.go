package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// setClockError steps the store's clock so that it is wrong by d, and the replica knows it.
func (b *testbed) setClockError(d time.Duration) {
	before := b.facts.Doubt.Ahead - b.facts.Doubt.Behind
	b.facts.Doubt = reservation.ClockDoubt{Ahead: max(d, 0), Behind: max(-d, 0)}
	b.advanceClockAndRenew(d - before)
}

func (b *testbed) freezeForAnHour() reservation.Reservation {
	b.t.Helper()
	freeze := reservation.Reservation{ID: "freeze", Kind: reservation.Freeze, On: "acme/*", Owner: "person:ann"}
	a := b.applyChange(lease.Reserve(b.facts, b.policy, b.c, lease.ReserveRequest{Reservation: freeze, For: time.Hour}))
	require.Equal(b.t, lease.Done, a.Code, a.Detail)
	return *a.Reservation
}

func TestDoubt_AFreezeLastsForItsDuration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ whenMade, later time.Duration }{
		"stepped ahead":     {0, 2 * time.Hour},
		"stepped back":      {0, -2 * time.Hour},
		"made while behind": {-2 * time.Hour, 0},
		"made while ahead":  {2 * time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.registerNodes("a")
			b.setClockError(c.whenMade)
			b.freezeForAnHour()
			b.setClockError(c.later)
			b.advanceClockAndRenew(59 * time.Minute)
			require.Equal(t, lease.ScopeFrozen, b.acquireLease("a", "early").Reason)
			b.advanceClockAndRenew(time.Minute + 2*time.Hour)
			require.Equal(t, lease.Acquired, b.acquireLease("a", "late").Code)
		})
	}
}

func TestDoubt_AFreezeThatSeemsOverCanBeLifted(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	freeze := b.freezeForAnHour()
	b.setClockError(2 * time.Hour)
	a := b.applyChange(lease.Unreserve(b.facts, b.policy, b.c, lease.ReservationRequest{Seen: freeze, Actor: "person:ann"}))
	require.Equal(t, lease.Done, a.Code, a.Detail)
	require.Equal(t, lease.Acquired, b.acquireLease("a", "next").Code)
}

func TestDoubt_TheLimitOfALeaseEndsItOnTime(t *testing.T) {
	t.Parallel()
	for name, errorAtGrant := range map[string]time.Duration{"granted before the step": 0, "granted after it": 2 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.policy.MaxHold = time.Hour
			b.registerNodes("a")
			b.setClockError(errorAtGrant)
			b.acquireAndClaim("a", "job")
			b.setClockError(2 * time.Hour)
			b.advanceClockAndRenew(59 * time.Minute)
			b.settleScope()
			require.Equal(t, lease.Live, b.c.Leases[0].State)
			b.advanceClockAndRenew(time.Minute)
			b.settleScope()
			require.Equal(t, lease.Draining, b.c.Leases[0].State)
		})
	}
}
