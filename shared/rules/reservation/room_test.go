package reservation_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestLaterGrantIsBoundedByAHardReservation(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{
		Capacity:  2,
		LockDelay: time.Hour,
		Reservations: []reservation.Reservation{
			hard(softReservation("far", 2, 9, 12)), hard(softReservation("near", 1, 5, 7)), softReservation("soft", 2, 2, 3),
		},
	}
	two := c.Room(2, "", at(0))
	require.Equal(t, at(4), two.Until)
	require.Equal(t, "near", two.Because.ID)
	one := c.Room(1, "", at(0))
	require.Equal(t, at(8), one.Until)
	require.Equal(t, "far", one.Because.ID)
	require.Equal(t, reservation.Room{}, c.Room(1, "", at(12)), "after them")
	beside := c
	beside.Leases = []reservation.Lease{{ID: "endless", Units: 1}}
	require.Equal(t, at(4), beside.Room(1, "", at(0)).Until, "the other unit is for near")

	require.Equal(t, "near", c.Room(2, "", at(4)).Closed.ID, "no time is left before it")
	c.Shortest = time.Minute
	require.Equal(t, "near", c.Room(2, "", at(4).Add(-time.Second)).Closed.ID, "too little to be of use")
}

func TestFC80_AnActiveReservationKeepsItsUnitsForItsOwner(t *testing.T) {
	t.Parallel()
	for _, mine := range []reservation.Reservation{softReservation("mine", 1, 1, 3), hard(softReservation("mine", 1, 1, 3))} {
		c := reservation.Calendar{Capacity: 2, Reservations: []reservation.Reservation{mine}, Leases: []reservation.Lease{{ID: "l", Units: 1, MaxUntil: at(1)}}}
		require.Equal(t, "mine", c.Room(1, "", at(1)).Closed.ID)
		require.Nil(t, c.Room(1, "mine", at(1)).Closed)
		require.Nil(t, c.Room(1, "", at(3)).Closed, "expired")
		released, err := mine.Release("lab", "", at(1))
		require.NoError(t, err)
		c.Reservations[0] = released
		require.Nil(t, c.Room(1, "", at(1)).Closed)
	}
}

func TestRefusalNamesTheReservationAtWhoseEndThereIsRoom(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 3, Reservations: []reservation.Reservation{softReservation("long", 1, 0, 9), softReservation("short", 1, 0, 2), softReservation("middle", 1, 0, 4)}}
	require.Equal(t, "short", c.Room(1, "", at(0)).Closed.ID)
	require.Equal(t, "middle", c.Room(2, "", at(0)).Closed.ID)
	require.Equal(t, "middle", c.Room(2, "short", at(0)).Closed.ID, "one unit more than was promised to it")
}

func TestDrainsAndFreezesCloseUntilTheyAreOver(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 1, Reservations: []reservation.Reservation{softReservation("mine", 1, 0, 9), freeze("f", "acme/*", 1, 3), drain("d", 2)}}
	require.Nil(t, c.Room(1, "mine", at(0)).Closed)
	require.Equal(t, "f", c.Room(1, "mine", at(1)).Closed.ID, "the owner of a reservation waits too")
	require.Equal(t, "d", c.Room(1, "mine", at(2)).Closed.ID)
	lifted, err := c.Reservations[2].Release("person:ann", "new cable", at(2))
	require.NoError(t, err)
	c.Reservations[2] = lifted
	require.Equal(t, "f", c.Room(1, "mine", at(2)).Closed.ID)
	require.Nil(t, c.Room(1, "mine", at(3)).Closed)
}

func TestNextIsWhenTimeAloneChangesSomething(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 2, Reservations: []reservation.Reservation{softReservation("r", 1, 2, 5), freeze("f", "acme/*", 1, 3), drain("d", 4)}}
	now, seen := at(0), []time.Time{}
	for next := c.Next(now); !next.IsZero(); next = c.Next(now) {
		require.Empty(t, c.Settle("", next.Add(-1)), "nothing changes before")
		changed := c.Settle("", next)
		require.Len(t, changed, 1)
		for i := range c.Reservations {
			if c.Reservations[i].ID == changed[0].ID {
				c.Reservations[i] = changed[0]
			}
		}
		now, seen = next, append(seen, next)
	}
	require.Equal(t, []time.Time{at(1), at(2), at(3), at(4), at(5)}, seen)
	require.Equal(t, reservation.Failed, c.Reservations[0].State)
	require.Equal(t, "drained by person:ann without an end: unhealthy, no console since noon", c.Reservations[0].EndDetail)
}

func TestNoPromiseEndsByAClockInDoubt(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 1, Paused: true, Reservations: []reservation.Reservation{softReservation("r", 1, 0, 2)}}
	require.Equal(t, "r", c.Room(1, "", at(5)).Closed.ID)
	require.Equal(t, reservation.Active, c.Settle("", at(5))[0].State)
	c.Paused = false
	require.Nil(t, c.Room(1, "", at(5)).Closed)
	require.Equal(t, reservation.Expired, c.Settle("", at(5))[0].State)
}
