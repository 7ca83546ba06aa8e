package reservation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestConflictNamesTheOther(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 1, Reservations: []reservation.Reservation{softReservation("early", 1, 0, 2), softReservation("late", 1, 3, 5)}}
	var conflict *reservation.ConflictError
	_, err := c.Reserve(softReservation("mine", 1, 2, 4), at(-1))
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, []reservation.Taker{{Kind: "units", ID: "late", Owner: "lab-late", Units: 1, From: at(3), Until: at(5)}}, conflict.With)
	require.EqualError(t, err, "there is no room at 2026-01-02 03:00:00 UTC, because of reservation late of lab-late from 2026-01-02 03:00:00 UTC until 2026-01-02 05:00:00 UTC")

	got, err := c.Reserve(softReservation("mine", 1, 2, 3), at(-1))
	require.NoError(t, err, "between both")
	require.Equal(t, reservation.Pending, got.State)
	got, err = c.Reserve(softReservation("mine", 1, 2, 3), at(2))
	require.NoError(t, err)
	require.Equal(t, reservation.Active, got.State)
}

func TestRefusalNamesTheFieldAndWhatIsAllowed(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 2, Longest: 3 * time.Hour}
	endless := drain("d", 0)
	careless := drain("d", 0)
	unknown := softReservation("r", 1, 0, 1)
	endless.ExpiresAt = at(1)
	careless.Cause = "dunno"
	unknown.Kind = "party"
	distant := freeze("f", "acme/*", 1, 2)
	distant.ExpiresAt = at(0).AddDate(9000, 0, 0)
	for _, tc := range []struct {
		field string
		r     reservation.Reservation
	}{
		{"units", softReservation("r", 0, 0, 1)}, {"units", softReservation("r", 3, 0, 1)},
		{"expires_at", softReservation("r", 1, 1, 1)}, {"expires_at", softReservation("r", 1, -3, -2)}, {"expires_at", softReservation("r", 1, 0, 4)},
		{"expires_at", freeze("f", "acme/*", 1, 1)}, {"pattern", freeze("f", "acme/enviroment:*", 1, 2)},
		{"expires_at", distant}, {"cause", careless}, {"expires_at", endless}, {"kind", unknown},
	} {
		var invalid *reservation.InvalidError
		_, err := c.Reserve(tc.r, at(0))
		require.ErrorAs(t, err, &invalid, "%+v", tc.r)
		require.Equal(t, tc.field, invalid.Field)
		require.NotEmpty(t, invalid.Allowed)
	}
}

func TestHardReservationNeverShortensALease(t *testing.T) {
	t.Parallel()
	running := reservation.Lease{ID: "running", Owner: "run 7", Units: 1, MaxUntil: at(4)}
	c := reservation.Calendar{Capacity: 1, LockDelay: time.Hour, Leases: []reservation.Lease{running}}
	var conflict *reservation.ConflictError
	_, err := c.Reserve(hard(softReservation("mine", 1, 4, 6)), at(0))
	require.ErrorAs(t, err, &conflict, "within the lock delay")
	require.Equal(t, "lease", conflict.With[0].Kind)
	require.Equal(t, "run 7", conflict.With[0].Owner)
	_, err = c.Reserve(hard(softReservation("mine", 1, 5, 6)), at(0))
	require.NoError(t, err, "after the lock delay")
	_, err = c.Reserve(softReservation("mine", 1, 1, 6), at(0))
	require.NoError(t, err, "a soft one waits for the lease")
	c.Leases[0].MaxUntil = time.Time{}
	_, err = c.Reserve(hard(softReservation("mine", 1, 50, 60)), at(0))
	require.ErrorAs(t, err, &conflict, "beside a lease without bound")
}

func TestConsumedUnitsStayPromisedForTheirTime(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 1, Leases: []reservation.Lease{{ID: "l", Units: 1, Promised: at(4)}}}
	var conflict *reservation.ConflictError
	_, err := c.Reserve(softReservation("mine", 1, 3, 6), at(2))
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, "l", conflict.With[0].ID)
	_, err = c.Reserve(softReservation("mine", 1, 4, 6), at(2))
	require.NoError(t, err)
}

func TestRenewalIsCheckedLikeANewReservation(t *testing.T) {
	t.Parallel()
	mine := softReservation("mine", 1, 0, 2)
	c := reservation.Calendar{Capacity: 1, Longest: 5 * time.Hour, Reservations: []reservation.Reservation{mine, softReservation("next", 1, 4, 5)}}
	longer, err := c.Renew(mine, at(4), at(1))
	require.NoError(t, err)
	require.Equal(t, at(4), longer.ExpiresAt)
	require.Equal(t, reservation.Active, longer.State)

	var conflict *reservation.ConflictError
	_, err = c.Renew(mine, at(5), at(1))
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, "next", conflict.With[0].ID)
	var invalid *reservation.InvalidError
	for _, until := range []int{1, 2, 6} {
		_, err = c.Renew(mine, at(until), at(1))
		require.ErrorAs(t, err, &invalid, "neither shorter nor longer than allowed: %d", until)
	}
	var ended *reservation.EndedError
	_, err = c.Renew(mine, at(4), at(2))
	require.ErrorAs(t, err, &ended, "its time is over")
}

func TestAClosedScopeIsNotPromised(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 1, Reservations: []reservation.Reservation{drain("d", 5), freeze("f", "acme/*", 0, 3)}}
	var conflict *reservation.ConflictError
	for _, taken := range []struct {
		by string
		r  reservation.Reservation
	}{
		{"f", softReservation("r", 1, 1, 3)}, {"d", softReservation("r", 1, 6, 7)}, {"d", drain("again", 0)},
	} {
		_, err := c.Reserve(taken.r, at(0))
		require.ErrorAs(t, err, &conflict)
		require.Equal(t, taken.by, conflict.With[0].ID)
	}
	for _, r := range []reservation.Reservation{softReservation("r", 1, 1, 4), softReservation("r", 1, 3, 6), freeze("another", "acme/*", 0, 3)} {
		_, err := c.Reserve(r, at(0))
		require.NoError(t, err, "some of its time is left")
	}
}

func TestAScopeHasAThousandReservationsAtMost(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 1}
	for i := range reservation.MaxReservations {
		c.Reservations = append(c.Reservations, softReservation(fmt.Sprint(i), 1, i+1, i+2))
	}
	late := softReservation("late", 1, reservation.MaxReservations+1, reservation.MaxReservations+2)
	var invalid *reservation.InvalidError
	_, err := c.Reserve(late, at(0))
	require.ErrorAs(t, err, &invalid)
	require.ErrorContains(t, err, "fewer than 1000 reservations")
	_, err = c.Reserve(drain("d", 0), at(0))
	require.NoError(t, err, "a person can still close it")
	_, err = c.Reserve(late, at(2))
	require.NoError(t, err, "one is over")
}

func TestOverbookingNeedsThePolicyAndNeverTouchesHardPromises(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Capacity: 1, Reservations: []reservation.Reservation{softReservation("first", 1, 0, 2)}}
	var conflict *reservation.ConflictError
	_, err := c.Reserve(softReservation("second", 1, 0, 2), at(0))
	require.ErrorAs(t, err, &conflict)
	c.Overbook = 1
	second, err := c.Reserve(softReservation("second", 1, 0, 2), at(0))
	require.NoError(t, err)
	c.Reservations = append(c.Reservations, second)
	_, err = c.Reserve(softReservation("third", 1, 0, 2), at(0))
	require.ErrorAs(t, err, &conflict)
	require.Len(t, conflict.With, 2)
	for _, id := range []string{"first", "second"} {
		require.Nil(t, c.Room(1, id, at(0)).Closed, "whoever comes first has it")
	}
	c.Reservations = []reservation.Reservation{hard(softReservation("first", 1, 0, 2)), second}
	require.Nil(t, c.Room(1, "first", at(0)).Closed)
	require.Equal(t, "first", c.Room(1, "second", at(0)).Closed.ID)
	_, err = c.Reserve(hard(softReservation("third", 1, 0, 2)), at(0))
	require.ErrorAs(t, err, &conflict)
}
