package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// touch is a time in which a person had a device without a lease. Only a reset that begins after it undoes it.
type touch struct {
	by      reservation.Kind
	endedAt time.Duration
}

// noteTouches notes the drains and the unused reservations that a transaction has ended. With two sites
// it notes none, because a site also ends its copies of those that the other one has ended.
func (j *Judge) noteTouches(c *memory.Commit) {
	if j.partner != nil || !j.knowsHook() {
		return
	}
	for _, r := range c.Reservations {
		s, err := scope.Parse(r.On)
		if err != nil || j.mayBeOmitted(s) {
			continue
		}
		if of := j.ledgerOf(s); of.isTouchedBy(r, c.Audit) {
			of.touch = &touch{by: r.Kind, endedAt: j.now()}
		}
	}
}

// isTouchedBy leaves out a lift that a recovery repeats.
func (of *ledger) isTouchedBy(r reservation.Reservation, lines []lease.Audit) bool {
	if of.policy.OnUncleanEnd != lease.CleanAfter {
		return false
	}
	if r.Kind == reservation.Drain {
		return slices.ContainsFunc(lines, func(a lease.Audit) bool { return a.Action == "drain-released" && a.Scope == r.On })
	}
	isUnused := r.State == reservation.Released || r.State == reservation.Expired
	isOfSingleDevice := r.Kind == reservation.Units && of.policy.Slots() == 1
	return isOfSingleDevice && isUnused && !r.EndedAt.Before(r.StartsAt)
}

// BeginReset notes that a reset hook starts under g.
func (g *Grant) BeginReset() { g.undoes = g.ledger.touch }

// undoTouch follows a successful reset under g.
func (g *Grant) undoTouch() {
	if g.undoes == g.ledger.touch {
		g.ledger.touch = nil
	}
}

// checkInService judges FC-82 for touches: no job gets the device before a reset. The pipeline that held it at
// the time goes on, and an operator can waive the reset.
func (j *Judge) checkInService(g *Grant) {
	t := g.ledger.touch
	continuesUse := g.isKeepOrContinuation() || j.requests[g.lease.ID].heir
	if t == nil || g.lease.Purpose != lease.Work || continuesUse {
		return
	}
	isWaived := func(former *Grant) bool { return former.isExcused() && former.endedAt >= t.endedAt }
	if !slices.ContainsFunc(g.ledger.all, isWaived) {
		j.Break("FC-82", "%s is granted, and the device was not reset after the end of its %s", g, t.by)
	}
}
