package lease

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// FindEarlierDrain returns the drain for which a reservation or another drain was rejected.
func (a Answer) FindEarlierDrain() (reservation.Taker, bool) {
	for _, taker := range a.Taken {
		if taker.Kind == string(reservation.Drain) {
			return taker, true
		}
	}
	return reservation.Taker{}, false
}

// explainRepeatedDrain returns the rejection of want. If want repeats a drain, the detail names the first one.
func explainRepeatedDrain(want reservation.Reservation, rejection Answer) Answer {
	earlier, isDrained := rejection.FindEarlierDrain()
	if isDrained && want.Kind == reservation.Drain {
		rejection.Detail = fmt.Sprintf("nothing was changed: it was drained already by %s on %s (%s). To change the reason, undrain it first",
			earlier.Owner, timetext.Format(earlier.From.UTC()), earlier.Why)
	}
	return rejection
}
