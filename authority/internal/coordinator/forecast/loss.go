package forecast

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Aftermath says what becomes of a scope when the lease of a silent node has ended.
type Aftermath string

// The aftermaths.
const (
	AftermathOpen    Aftermath = "open"
	AftermathReset   Aftermath = "reset"   // it is blocked until it has been reset
	AftermathTimed   Aftermath = "timed"   // it is blocked for the time of reopen_after
	AftermathBlocked Aftermath = "blocked" // it is closed until somebody reopens it
)

// LossCause says why a lease ends without a release.
type LossCause string

// The causes.
const (
	CauseSilence     LossCause = "silence"
	CauseRevoked     LossCause = "revoked"     // its node was revoked
	CauseUnconfirmed LossCause = "unconfirmed" // it drains, and its node does not confirm that the job has stopped
)

// Loss is what happens to a holder if the authority hears no more from its node.
type Loss struct {
	Cause     LossCause
	Lease     lease.Lease
	EndsAt    time.Time
	Aftermath Aftermath
	// DecidedAt is when the scope reopens with AftermathTimed, and when it rejects its jobs with AftermathBlocked.
	DecidedAt time.Time

	// earliestEnd is before EndsAt if a grant can cut the grace of the lease.
	earliestEnd time.Time
}

// IsSilent reports whether the session of a holder has expired. Its Loss then depends on Input.Effects.
func IsSilent(rules lease.Facts, l lease.Lease, sessions map[string]lease.Session) bool {
	session, hasSession := sessions[l.Session]
	dependsOnSession := hasSession && l.Session != "" && l.State != lease.Draining
	return dependsOnSession && !rules.AppearsAlive(session)
}

// forecastLoss runs the rules of package lease at the time at which they end l.
func forecastLoss(in Input, l lease.Lease) *Loss {
	session := in.Sessions[l.Session]
	pauseEnd := in.Rules.Now.Add(in.Pause)
	rules := in.Rules
	rules.Now = clock.PickLater(pauseEnd, in.Rules.ForecastEnd(in.Policy, l, session))
	loss := &Loss{Cause: findLossCause(l, session), Lease: l, EndsAt: rules.Now, DecidedAt: rules.Now, earliestEnd: rules.Now}

	c := settleAlone(in, rules, l)
	block, isTimed := rules.FindTimedBlock(in.Policy, c.Scope, c.Unsettled)
	switch {
	case c.Scope.State == lease.Open:
		loss.Aftermath = AftermathOpen
		session.Grace = 0
		loss.earliestEnd = clock.PickLater(pauseEnd, in.Rules.ForecastEnd(in.Policy, l, session))
	case isTimed:
		loss.Aftermath = AftermathTimed
		loss.DecidedAt = block.ReopensAt
	case c.Scope.State == lease.Blocked && in.Policy.ResetsBlockedScope():
		loss.Aftermath = AftermathReset
	default:
		loss.Aftermath = AftermathBlocked
		_, reportDue := rules.FindDueReport(c.Scope, c.Unsettled)
		loss.DecidedAt = clock.PickLater(loss.EndsAt, reportDue)
	}
	return loss
}

func findLossCause(l lease.Lease, session lease.Session) LossCause {
	switch {
	case session.End == lease.SessionRevoked:
		return CauseRevoked
	case l.State == lease.Draining:
		return CauseUnconfirmed
	}
	return CauseSilence
}

// isDraining reports whether a lease of a node was ended early, and waits for its holder to stop. Its Loss then
// depends on Input.Effects.
func isDraining(l lease.Lease, sessions map[string]lease.Session) bool {
	session, hasSession := sessions[l.Session]
	isEnding := l.State == lease.Draining || session.End == lease.SessionRevoked
	return hasSession && l.Session != "" && isEnding
}

func newDrainingObstacle(in Input, l *lease.Lease) Obstacle {
	loss := forecastLoss(in, *l)
	if in.Rules.AppearsAlive(in.Sessions[l.Session]) {
		return Obstacle{Kind: Draining, Lease: l, unconfirmedLoss: loss}
	}
	return Obstacle{Kind: Draining, Lease: l, Loss: loss, Until: loss.earliestEnd}
}

// settleAlone returns what the sweeper leaves of an open scope whose only holder is l.
func settleAlone(in Input, rules lease.Facts, l lease.Lease) lease.Case {
	c := lease.Case{
		Scope:    lease.Record{Scope: l.Scope, State: lease.Open, Epoch: l.Epoch},
		Leases:   []lease.Lease{l},
		Sessions: map[string]lease.Session{l.Session: in.Sessions[l.Session]},
	}
	c = c.Apply(rules.Settle(in.Policy, c))
	c = c.Apply(rules.Settle(in.Policy, c)) // a lease that has reached its limit drains first
	if c.Scope.State == lease.Open {
		return c
	}
	c.Evidence = slices.DeleteFunc(slices.Clone(in.Effects), func(e lease.Evidence) bool {
		return e.Effect.Lease != l.ID || !e.Unresolved()
	})
	// This cancels the time if a heartbeat has reported a write that needs a check.
	review, _ := lease.ReopenAfterTime(rules, in.Policy, c, "", 0)
	return c.Apply(review)
}

// cutGrace moves a loss to the start of the first job that waits for it, because that grant ends the lease.
func (s Scope) cutGrace() {
	at := slices.IndexFunc(s.Jobs, func(j Job) bool { return j.Outcome == Starts })
	if at < 0 {
		return
	}
	first := s.Jobs[at]
	for _, o := range first.Obstacles {
		if o.Loss != nil && o.Loss.Aftermath == AftermathOpen {
			o.Loss.EndsAt = clock.PickEarlier(o.Loss.EndsAt, first.At)
			o.Loss.DecidedAt = o.Loss.EndsAt
		}
	}
}
