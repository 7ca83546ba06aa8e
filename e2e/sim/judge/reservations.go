package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// trackReservations follows the reservations that a transaction has changed. One that it makes, starts or gives
// back binds only later transactions, so judgeGrants runs in between.
func (j *Judge) trackReservations(changed []reservation.Reservation, judgeGrants func()) {
	j.reservations = slices.DeleteFunc(j.reservations, func(have reservation.Reservation) bool {
		return slices.ContainsFunc(changed, func(r reservation.Reservation) bool { return r.ID == have.ID })
	})
	judgeGrants()
	for _, r := range changed {
		j.checkNotExpiredEarly(r)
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
	hasWholeScope := l.Exclusive || g.isShared
	if !hasWholeScope || l.Purpose != lease.Work {
		return
	}
	owner := slices.ContainsFunc(changed, func(r reservation.Reservation) bool { return r.Lease == l.ID })
	for _, r := range j.reservations {
		hasExpired := !r.ExpiresAt.After(l.AcquiredAt) && j.isTrulyPast(r.ExpiresAt)
		if hasExpired || !r.Covers(l.Scope) {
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

// Closure is a freeze or a drain that an operator has asked for. Its copies at both sites have its Why.
type Closure struct {
	reservation.Reservation
	LiftAt      time.Duration
	IsScheduled bool // the operator has named its start

	scheduled bool // it was pending when it was made
	ended     bool // it has expired, or an operator has asked to lift it
}

// closureFact says that a closure was acknowledged for one scope, or its lifting.
type closureFact struct {
	*Closure
	at     time.Duration
	holds  durability
	lifted bool
	kept   *custody
}

// NewClosure returns a closure with a new name.
func (j *Judge) NewClosure(liftAt time.Duration) *Closure {
	c := &Closure{LiftAt: liftAt}
	c.Why = fmt.Sprintf("closure %d%s", len(j.closures)+1, j.siteSuffix())
	j.closures = append(j.closures, c)
	return c
}

// FindClosure returns the closure with this Why, of either site, or nil.
func (j *Judge) FindClosure(why string) *Closure {
	for _, site := range j.listJudges() {
		for _, c := range site.closures {
			if c.Why == why {
				return c
			}
		}
	}
	return nil
}

// AcknowledgeClosure notes that the operator was told that c holds for these scopes.
func (j *Judge) AcknowledgeClosure(c *Closure, made reservation.Reservation, scopes []scope.Scope, sentAt time.Duration) {
	j.AcknowledgeKeptClosure(c, made, scopes, nil, sentAt)
}

// AcknowledgeKeptClosure is AcknowledgeClosure by a replica that keeps c through a data loss.
func (j *Judge) AcknowledgeKeptClosure(c *Closure, made reservation.Reservation, scopes []scope.Scope, by *Custodian, sentAt time.Duration) {
	c.Reservation, c.scheduled = made, made.State == reservation.Pending
	j.addClosureFacts(closureFact{Closure: c, kept: j.newDecision(by, sentAt)}, scopes, sentAt)
}

// BeginLift notes that an operator has asked to lift c.
func (c *Closure) BeginLift() { c.ended = true }

// AcknowledgeLift notes that the operator was told that c is lifted for these scopes.
func (j *Judge) AcknowledgeLift(c *Closure, scopes []scope.Scope, sentAt time.Duration) {
	j.AcknowledgeKeptLift(c, scopes, nil, sentAt)
}

// AcknowledgeKeptLift is AcknowledgeLift by a replica that keeps the lift through a data loss.
func (j *Judge) AcknowledgeKeptLift(c *Closure, scopes []scope.Scope, by *Custodian, sentAt time.Duration) {
	j.addClosureFacts(closureFact{Closure: c, lifted: true, kept: j.newDecision(by, sentAt)}, scopes, sentAt)
}

func (j *Judge) addClosureFacts(fact closureFact, scopes []scope.Scope, sentAt time.Duration) {
	for _, s := range scopes {
		fact.at, fact.holds = j.now(), j.durabilityOf(s.String(), sentAt)
		j.ledgerOf(s).closures = append(j.ledgerOf(s).closures, new(fact))
	}
}

// checkNotFrozen judges a grant against the freezes and drains that were acknowledged before its
// transaction began. A keep is no new request.
func (j *Judge) checkNotFrozen(g *Grant, began time.Duration) {
	l := &g.lease
	if l.Purpose != lease.Work || l.IsKeep() {
		return
	}
	j.DropExpired()
	decidedAt := began
	if d := g.delegation; d != nil { // a late merge takes time to recall it
		decidedAt = j.grantBegan[grantKey{d.lease.ID, d.lease.Epoch}]
	}
	for _, origin := range j.listJudges() {
		for _, c := range origin.ledgerOf(l.Scope).closures {
			isKept := origin == j && c.kept.holdsFor(decidedAt)
			holds := c.at < began && (j.isBoundBy(origin, c.holds) || isKept)
			isPending := c.scheduled && l.AcquiredAt.Before(c.StartsAt)
			switch {
			case c.ended || !holds || isPending:
			case c.Kind == reservation.Freeze && j.requests[l.ID].overrides:
				j.notes.Count(story.FreezeOverridden)
			default:
				j.Break(Acknowledged, "%s is granted during the %s %q", g, c.Kind, c.Why)
			}
		}
	}
}

// NoteRefusal notes the freeze or drain that a response of the authority names. A node does not decode it.
func (j *Judge) NoteRefusal(a *lease.Answer) {
	if isRefusedByClosure(a) && a.Reservation != nil {
		j.refusedBy[a.Detail] = *a.Reservation
	}
}

// CheckRefusal is CheckNotLifted for a response as a node has it.
func (j *Judge) CheckRefusal(s scope.Scope, a *lease.Answer, sentAt time.Duration) {
	if by, ok := j.refusedBy[a.Detail]; ok && isRefusedByClosure(a) {
		j.notes.Count(story.RefusalJudged)
		j.CheckNotLifted(s, by, sentAt)
	}
}

func isRefusedByClosure(a *lease.Answer) bool {
	return a.Reason == lease.ScopeFrozen || a.Reason == lease.ScopeDrained
}

// CheckNotLifted judges the refusal of a request by a freeze or drain: that was not lifted before the
// request was sent.
func (j *Judge) CheckNotLifted(s scope.Scope, by reservation.Reservation, sentAt time.Duration) {
	for _, origin := range j.listJudges() {
		for _, c := range origin.ledgerOf(s).closures {
			isKept := j.partner == nil && c.kept.holdsFor(sentAt)
			holds := c.at < sentAt && c.holds == bothSites || isKept
			if c.lifted && c.Why == by.Why && holds {
				j.Break(Acknowledged, "%s%s is closed by the %s %q, which was lifted", s.Name(), j.siteSuffix(), by.Kind, c.Why)
			}
		}
	}
}
