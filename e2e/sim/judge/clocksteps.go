package judge

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// clockTolerance is by how much the clock of a database may be wrong before a replica has to notice.
const clockTolerance = 5 * time.Second

// isTrulyPast reports whether a time has come by the true clock, whatever that of a database shows.
func (j *Judge) isTrulyPast(at time.Time) bool {
	return !agenda.Date(j.now() + clockTolerance).Before(at)
}

// mayHaveExpired reports whether the time of a freeze is over. One that began at once has to last
// until its LiftAt, also if it was made by a clock that was behind.
func (j *Judge) mayHaveExpired(c *Closure, storeNow time.Time) bool {
	if c.ExpiresAt.IsZero() || storeNow.Before(c.ExpiresAt) {
		return false
	}
	hasLasted := c.IsScheduled || j.isTrulyPast(agenda.Date(c.LiftAt))
	return hasLasted && j.isTrulyPast(c.ExpiresAt)
}

// checkNotExpiredEarly judges a freeze or a reservation that a transaction has changed.
func (j *Judge) checkNotExpiredEarly(r reservation.Reservation) {
	hasRunOut := r.State == reservation.Expired || r.State == reservation.Failed
	if hasRunOut && !j.isTrulyPast(r.ExpiresAt) {
		j.Break(Acknowledged, "%s %q has expired before its time", r.Kind, r.Why)
	}
}

// hasKeepRunOutEarly reports whether a keep that was made by a right clock has ended by a wrong one.
func (j *Judge) hasKeepRunOutEarly(g *Grant) bool {
	k := &g.lease
	wasClockRight := k.AcquiredAt.Sub(agenda.Date(g.grantedAt)).Abs() <= clockTolerance
	hasTrulyBegun := !agenda.Date(j.now()).Before(k.AcquiredAt)
	return k.EndReason == lease.RanOut && wasClockRight && hasTrulyBegun && !j.isTrulyPast(k.MaxUntil)
}
