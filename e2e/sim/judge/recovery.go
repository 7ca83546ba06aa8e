package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// Recovered notes that a recovery has left these leases and reservations, and has declared no data loss.
// It excuses nothing. A commit that is missing counts as never made, so nobody may have acted on it.
func (j *Judge) Recovered(copiedAt time.Duration, leases []lease.Lease, reservations []reservation.Reservation) {
	j.reservations = slices.DeleteFunc(reservations, func(r reservation.Reservation) bool { return r.Kind != reservation.Units })
	stored := make(map[grantKey]lease.Lease, len(leases))
	for _, l := range leases {
		stored[grantKey{l.ID, l.Epoch}] = l
	}
	for _, of := range j.scopes {
		of.held = nil
		for _, g := range slices.Backward(slices.Clone(of.all)) {
			if l, ok := stored[grantKey{g.lease.ID, g.lease.Epoch}]; ok {
				g.lease, g.ended = l, l.State == lease.Ended
				if !g.ended {
					of.held = append(of.held, g)
				}
			} else if g.grantedAt >= copiedAt {
				j.undoGrant(g)
			}
		}
	}
}

// undoGrant takes back a grant that is the last of its slots.
func (j *Judge) undoGrant(g *Grant) {
	of := g.ledger
	g.undone = true
	if g.acted {
		j.Break("I11", "a recovery has lost %s, under which something has acted", g)
	}
	of.all = slices.DeleteFunc(of.all, func(other *Grant) bool { return other == g })
	of.undone = append(of.undone, g)
	for i, t := range of.traces {
		if t.under == g && g.handedOnBy != nil {
			of.traces[i].under = g.handedOnBy
		}
	}
	for _, slot := range g.lease.Slots {
		delete(of.last, slot)
	}
	for _, earlier := range of.all {
		if earlier.successor == g {
			earlier.successor = nil
		}
		for _, slot := range earlier.lease.Slots {
			if slices.Contains(g.lease.Slots, slot) {
				of.last[slot] = earlier
			}
		}
	}
}
