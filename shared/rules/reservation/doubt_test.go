package reservation_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestDoubt_KeepsAReservationInForceAndStoresOnlyWhatIsCertain(t *testing.T) {
	t.Parallel()
	const (
		pending = reservation.Pending
		active  = reservation.Active
		expired = reservation.Expired
	)
	ahead := reservation.ClockDoubt{Ahead: 2 * time.Hour}
	behind := reservation.ClockDoubt{Behind: 2 * time.Hour}
	for name, c := range map[string]struct {
		doubt            reservation.ClockDoubt
		now, next        time.Time
		inEffect, stored reservation.State
	}{
		"ahead, before the start":    {ahead, at(3), at(4), pending, pending},
		"ahead, may have started":    {ahead, at(5), at(6), active, pending},
		"ahead, may not have ended":  {ahead, at(8), at(9), active, active},
		"ahead, has certainly ended": {ahead, at(9), time.Time{}, expired, expired},
		"behind, before the start":   {behind, at(1), at(2), pending, pending},
		"behind, may have started":   {behind, at(2), at(4), active, pending},
		"behind, may not have ended": {behind, at(6), at(7), active, active},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, r := range []reservation.Reservation{freeze("f", "acme/*", 4, 7), softReservation("r", 1, 4, 7)} {
				r.State = pending
				cal := reservation.Calendar{Capacity: 1, Doubt: c.doubt, Reservations: []reservation.Reservation{r}}
				require.Equal(t, c.inEffect, cal.InEffect(r, c.now).State)
				require.Equal(t, c.inEffect == active, cal.Room(1, "", c.now).Closed != nil)
				require.Equal(t, c.stored, cal.ToStore(r, c.now).State)
				require.Equal(t, c.stored != pending, len(cal.Settle("", c.now)) == 1)
				require.Equal(t, c.next, cal.Next(c.now))
			}
		})
	}
}

func TestDoubt_AcceptsAFreezeThatEndsBeforeAClockThatIsAhead(t *testing.T) {
	t.Parallel()
	c := reservation.Calendar{Doubt: reservation.ClockDoubt{Ahead: 2 * time.Hour}}
	made, err := c.Reserve(freeze("f", "acme/*", 0, 1), at(2))
	require.NoError(t, err)
	require.Equal(t, reservation.Active, made.State)
}
