package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/story"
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
	for _, r := range changed {
		if r.Kind == reservation.Units {
			j.reservations = append(j.reservations, r)
		}
		if r.State == reservation.Consumed {
			j.notes.Count(story.ReservationUsed)
		}
	}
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
		if !r.ExpiresAt.After(l.AcquiredAt) || !r.Covers(l.Scope) {
			continue
		}
		mayGoFirst := owner || g.isKeepOrContinuation()
		if mayGoFirst && !r.Hard {
			continue
		}
		mayOutlastStart := l.MaxUntil.IsZero() || l.MaxUntil.After(r.StartsAt)
		switch {
		case r.State == reservation.Active && !r.StartsAt.After(l.AcquiredAt):
			j.Break("FC-80", "%s is granted while the scope is reserved for %s", g, r.Owner)
		case r.State == reservation.Pending && r.Hard && mayOutlastStart:
			j.Break("FC-80", "%s reaches into the hard reservation of %s", g, r.Owner)
		}
	}
}

// checkNoReservationAtOtherSite judges a grant against the reservations of the other site. They do not
// move, so only a takeover may pass them.
func (j *Judge) checkNoReservationAtOtherSite(g *Grant) {
	if _, takenOver := j.partner.takenOverAt[g.lease.Scope.String()]; takenOver {
		return
	}
	for _, r := range j.partner.reservations {
		if r.Covers(g.lease.Scope) && r.At(j.partner.Clock()).State.Alive() {
			j.Break(Acknowledged, "%s is granted, and the other site has reserved the scope for %s", g, r.Owner)
		}
	}
}
