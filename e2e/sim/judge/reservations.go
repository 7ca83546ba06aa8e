package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// trackReservations follows the reservations that a transaction has changed. One that it makes, starts or gives
// back binds only later transactions, so judgeGrants runs in between.
func (j *Judge) trackReservations(changed []reservation.Reservation, judgeGrants func()) {
	j.reservations = slices.DeleteFunc(j.reservations, func(have reservation.Reservation) bool {
		return slices.ContainsFunc(changed, func(r reservation.Reservation) bool { return r.ID == have.ID })
	})
	judgeGrants()
	j.reservations = append(j.reservations, changed...)
}

// checkReserved judges FC-80 for exclusive scopes: nobody else is granted one during a reservation, and a
// lease ends before a hard one starts. The owner of another reservation gives way only to a hard one.
func (j *Judge) checkReserved(g *Grant, changed []reservation.Reservation) {
	l := &g.lease
	if !l.Exclusive || l.Purpose != lease.Work {
		return
	}
	owner := slices.ContainsFunc(changed, func(r reservation.Reservation) bool { return r.Lease == l.ID })
	for _, r := range j.reservations {
		switch {
		case !r.ExpiresAt.After(l.AcquiredAt) || !r.Covers(l.Scope) || (owner || g.follows()) && !r.Hard:
		case r.State == reservation.Active && !r.StartsAt.After(l.AcquiredAt):
			j.Break("FC-80", "%s is granted while the scope is reserved for %s", g, r.Owner)
		case r.State == reservation.Pending && r.Hard && (l.MaxUntil.IsZero() || l.MaxUntil.After(r.StartsAt)):
			j.Break("FC-80", "%s reaches into the hard reservation of %s", g, r.Owner)
		}
	}
}
