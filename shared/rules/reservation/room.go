package reservation

import (
	"slices"
	"time"
)

// Room is what the calendar leaves to a lease that would be granted now.
type Room struct {
	// Closed is what refuses it: a drain, a freeze, or units kept for somebody
	// else; nil when nothing does. Whether the leases leave room is not checked.
	Closed *Reservation
	// Until is how long the lease may run, and Because the hard reservation that
	// bounds it; zero and nil when none does.
	Until   time.Time
	Because *Reservation
}

// Room says how long a lease of these units may run when it is granted now, or
// what closes the scope to it. consuming names the reservation that becomes the
// lease; empty: none does.
func (c Calendar) Room(units int, consuming string, now time.Time) Room {
	others := c.aliveExcept(consuming, now)
	for _, kind := range []Kind{Drain, Freeze} {
		for _, p := range others {
			if p.Kind == kind && p.State == Active {
				return Room{Closed: &p}
			}
		}
	}
	if units == 0 {
		return Room{} // it runs beside the holders of the scope
	}
	if kept := c.findBlockingReservation(units, c.activeUnitsOf(consuming, now), others); kept != nil {
		return Room{Closed: kept}
	}
	until, because := c.Bound(units, consuming, now)
	if because != nil && until.Sub(now) < max(c.Shortest, 1) {
		return Room{Closed: because}
	}
	return Room{Until: until, Because: because}
}

// findBlockingReservation returns the active reservation after whose end the units are free of
// reservations of others; nil when they are free now. The owner of a reservation gives way
// to hard reservations only. If more is reserved than there is, the first request gets it.
func (c Calendar) findBlockingReservation(units, own int, others []Reservation) *Reservation {
	var active []Reservation
	over := units + c.heldUnits() - c.Capacity
	if over > 0 {
		return nil // the leases alone leave no room, so the refusal names the holders
	}
	for _, p := range others {
		if p.Kind == Units && p.State == Active && (p.Hard || units > own) {
			active, over = append(active, p), over+p.Units
		}
	}
	slices.SortStableFunc(active, func(a, b Reservation) int { return a.ExpiresAt.Compare(b.ExpiresAt) })
	if over <= 0 {
		return nil
	}
	for _, p := range active {
		over -= p.Units
		if over <= 0 {
			return &p
		}
	}
	return nil
}

// Bound returns the lock delay before the first hard reservation that needs
// units which a lease granted now, or held for longer, would take; zero and nil
// when none does.
func (c Calendar) Bound(units int, consuming string, now time.Time) (until time.Time, because *Reservation) {
	others := c.aliveExcept(consuming, now)
	for _, r := range others {
		if !r.Hard || r.State != Pending {
			continue
		}
		end := r.StartsAt.Add(-c.LockDelay)
		if because != nil && !end.Before(until) {
			continue
		}
		used := units
		for _, o := range others {
			if o.Hard && o.coversTime(r.StartsAt) {
				used += o.Units
			}
		}
		for _, l := range c.Leases {
			if l.mayRunPast(end) {
				used += l.Units
			}
		}
		if used > c.Capacity {
			until, because = end, &r
		}
	}
	return until, because
}

func (c Calendar) heldUnits() (units int) {
	for _, l := range c.Leases {
		units += l.Units
	}
	return units
}

func (c Calendar) activeUnitsOf(id string, now time.Time) int {
	for _, p := range c.Reservations {
		if p.ID == id && p.Kind == Units && c.InEffect(p, now).State == Active {
			return p.Units
		}
	}
	return 0
}

// Next returns the next instant at which time alone changes a reservation: a
// start or an end. Zero: it does not.
func (c Calendar) Next(now time.Time) time.Time {
	var next time.Time
	for _, p := range c.aliveExcept("", now) {
		mayStart := p.StartsAt.Add(-c.Doubt.Behind)
		hasStarted := p.StartsAt.Add(c.Doubt.Ahead)
		hasEnded := p.ExpiresAt.Add(c.Doubt.Ahead)
		for _, at := range []time.Time{mayStart, hasStarted, hasEnded} {
			if at.After(now) && (next.IsZero() || at.Before(next)) {
				next = at
			}
		}
	}
	return next
}

// Settle returns the reservations that time has changed, as they are to be written.
// closed says why the scope admits nobody, and is empty when it does: units
// that run out under it, or under a drain or freeze, end as Failed.
func (c Calendar) Settle(closed string, now time.Time) []Reservation {
	var out []Reservation
	for _, before := range c.Reservations {
		r := c.ToStore(before, now)
		if r.State == before.State {
			continue
		}
		if r.State == Expired && r.Kind == Units {
			if why := c.closedReasonAtExpiry(r, closed); why != "" {
				r.State, r.EndDetail = Failed, why
			}
		}
		out = append(out, r)
	}
	return out
}

// closedReasonAtExpiry says why nobody could be granted when the time of r ran out.
func (c Calendar) closedReasonAtExpiry(r Reservation, closed string) string {
	if closed != "" {
		return closed
	}
	for _, p := range c.Reservations {
		if p.State.Alive() && p.blocksUntilEndOf(r, r.ExpiresAt.Add(-1)) {
			return p.String()
		}
	}
	return ""
}
