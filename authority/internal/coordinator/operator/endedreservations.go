package operator

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// maxEndedToSearch is how many of the newest reservations of a scope are searched for its last freeze or drain.
const maxEndedToSearch = 20

// DescribeEarlierEnd says who has ended a reservation, freeze or drain before a request that would end it too.
func DescribeEarlierEnd(r reservation.Reservation) string {
	what := string(r.Kind)
	if r.Kind == reservation.Units {
		what = "reservation"
	}
	if r.State != reservation.Released {
		return fmt.Sprintf("the %s had ended already, as %s", what, r.State)
	}
	text := fmt.Sprintf("the %s was ended already by %s on %s", what, r.EndedBy, formatTime(r.EndedAt))
	if r.EndDetail != "" {
		text += " (" + r.EndDetail + ")"
	}
	return text
}

// noReservationError is for a name that means nothing that can be changed. If a freeze or drain on that scope or
// pattern was lifted, it says by whom.
func (c *Coordinator) noReservationError(ctx context.Context, p access.Person, name string) error {
	ended, err := c.cfg.Store.Promises(ctx, store.PromiseFilter{On: canonicalPattern(name), Ended: true, Limit: maxEndedToSearch})
	if err != nil {
		return err
	}
	for _, r := range ended {
		wasLifted := r.Kind != reservation.Units && r.State == reservation.Released
		if wasLifted && checkMayReserve(p, r, coordinator.ErrNotFound) == nil {
			return fmt.Errorf("freeze or drain of %s: %w, so nothing was changed: %s", name, coordinator.ErrNotFound, DescribeEarlierEnd(ViewOf(p).Reservation(r)))
		}
	}
	return fmt.Errorf("reservation %s: %w: it does not exist, or you cannot see it", name, coordinator.ErrNotFound)
}
