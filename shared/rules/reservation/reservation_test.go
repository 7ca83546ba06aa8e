package reservation_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

var start = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC) // a Friday

func at(hour int) time.Time { return start.Add(time.Duration(hour) * time.Hour) }

func softReservation(id string, units, from, to int) reservation.Reservation {
	return reservation.Reservation{
		ID:        id,
		Kind:      reservation.Units,
		On:        "acme/device:board-1",
		Owner:     "lab-" + id,
		Units:     units,
		StartsAt:  at(from),
		ExpiresAt: at(to),
		State:     reservation.Pending,
	}
}

func hard(r reservation.Reservation) reservation.Reservation { r.Hard = true; return r }

func freeze(id, on string, from, to int) reservation.Reservation {
	return reservation.Reservation{
		ID:        id,
		Kind:      reservation.Freeze,
		On:        on,
		Owner:     "person:op2",
		Why:       "no deployments until Monday",
		StartsAt:  at(from),
		ExpiresAt: at(to),
		State:     reservation.Pending,
	}
}

func drain(id string, from int) reservation.Reservation {
	return reservation.Reservation{
		ID:       id,
		Kind:     reservation.Drain,
		On:       "acme/device:board-1",
		Owner:    "person:ann",
		Cause:    reservation.Unhealthy,
		Why:      "no console since noon",
		StartsAt: at(from),
		State:    reservation.Pending,
	}
}

func TestEndedReservationStaysEnded(t *testing.T) {
	t.Parallel()
	var early *reservation.NotDueError
	_, err := softReservation("r", 1, 1, 3).Consume("lease", at(0))
	require.ErrorAs(t, err, &early)
	require.Equal(t, reservation.Active, softReservation("r", 1, 1, 3).At(at(1)).State)

	consumed, err := softReservation("r", 1, 1, 3).Consume("lease-1", at(2))
	require.NoError(t, err)
	require.Equal(t, reservation.Consumed, consumed.State)
	released, err := softReservation("r", 1, 1, 3).Release("person:op2", "not needed", at(0))
	require.NoError(t, err)
	expired := softReservation("r", 1, 1, 3).At(at(3))
	c := reservation.Calendar{Capacity: 1, Reservations: []reservation.Reservation{softReservation("r", 1, 1, 3)}}
	failed := c.Settle("blocked", at(3))[0]
	states := map[reservation.State]bool{}
	for _, r := range []reservation.Reservation{consumed, released, expired, failed} {
		states[r.State] = true
		var ended *reservation.EndedError
		_, err := r.Consume("lease-2", at(2))
		require.ErrorAs(t, err, &ended, r.State)
		require.Equal(t, r, ended.Reservation)
		_, err = r.Release("person:op2", "", at(2))
		require.ErrorAs(t, err, &ended, r.State)
		_, err = c.Renew(r, at(9), at(2))
		require.ErrorAs(t, err, &ended, r.State)
		require.Equal(t, r, r.At(at(9)))
		require.Equal(t, r, r.Return("another", at(2)))
		c.Reservations = []reservation.Reservation{r}
		require.Empty(t, c.Settle("", at(9)))
	}
	require.Len(t, states, 4, "each end")
	_, err = consumed.Consume("lease-2", at(2))
	require.EqualError(t, err, "reservation r of lab-r ended at 2026-01-02 02:00:00 UTC (consumed): it became lease lease-1")
}

func TestAPromiseStandsAgainWhenNothingRanUnderItsLease(t *testing.T) {
	t.Parallel()
	r := softReservation("r", 1, 1, 3)
	used, err := r.Consume("lease-1", at(1))
	require.NoError(t, err)
	require.Equal(t, r.At(at(2)), used.Return("lease-1", at(2)))
	require.Equal(t, reservation.Expired, used.Return("lease-1", at(3)).State)
}

func TestWhoeverIsRefusedReadsByWhomUntilWhenAndWhy(t *testing.T) {
	t.Parallel()
	planned := freeze("f", "acme/environment:*", 0, 72)
	for text, r := range map[string]reservation.Reservation{
		"reserved for lab-r from 2026-01-02 01:00:00 UTC until 2026-01-02 03:00:00 UTC":                                softReservation("r", 1, 1, 3),
		"frozen by person:op2 until 2026-01-05 00:00:00 UTC: no deployments until Monday":                              planned.At(planned.StartsAt),
		"frozen by person:op2 from 2026-01-02 00:00:00 UTC until 2026-01-05 00:00:00 UTC: no deployments until Monday": planned,
		"drained by person:ann without an end: unhealthy, no console since noon":                                       drain("d", 0).At(planned.StartsAt),
		"drained by person:ann without an end: retired":                                                                {Kind: reservation.Drain, Owner: "person:ann", Cause: reservation.Retired},
	} {
		require.Equal(t, text, r.String())
	}
}

func TestAFreezeCoversWhatItsPatternMatches(t *testing.T) {
	t.Parallel()
	prod, err := scope.Parse("acme/environment:prod-eu")
	require.NoError(t, err)
	require.True(t, freeze("f", "acme/environment:prod-*", 0, 1).Covers(prod))
	require.False(t, freeze("f", "umbrella/environment:prod-*", 0, 1).Covers(prod))
	var invalid *reservation.InvalidError
	_, err = reservation.Calendar{}.Reserve(freeze("f", "*/environment:prod", 0, 1), at(0))
	require.ErrorAs(t, err, &invalid, "of one tenant, always")
	require.Equal(t, "pattern", invalid.Field)
}
