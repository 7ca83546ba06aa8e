package lease

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// ForceReleaseRequest is an operator's decision to end a lease. Epoch must be the
// one that the operator saw.
type ForceReleaseRequest struct {
	Epoch              epoch.Epoch
	Actor              string
	Reason             string
	AcceptUnreconciled bool // the scope opens although nobody has checked what the holder left behind
}

func (r ForceReleaseRequest) endReason() EndReason {
	if r.AcceptUnreconciled {
		return ForcedUnreconciled
	}
	return ForceReleased
}

// ForceRelease ends the present lease early and raises the scope's epoch. A live holder drains first,
// and AcceptUnreconciled then applies at the end of that drain (FC-90). With AcceptUnreconciled, it
// also reopens a blocked scope that has no lease.
//
// If the epoch is not the present holder's, the refusal names that holder. A retry answers
// AlreadyEnded (FC-84).
func ForceRelease(f Facts, p Policy, c Case, r ForceReleaseRequest) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	if len(c.Leases) == 0 {
		if refused := f.CheckOwnedHere(c.Scope.Scope); refused != nil {
			return ch, *refused
		}
		c.Scope = f.EffectiveRecord(p, c.Scope)
		reopened, a := f.forceReleaseWithoutHolder(c, r)
		return ch.merge(reopened), a
	}
	r.Epoch = c.resolveDelegatedEpoch(r.Epoch)
	l := c.leaseByEpochOrBlocker(r.Epoch)
	s := c.Sessions[l.Session]
	if l.Epoch != r.Epoch {
		return ch, f.wrongEpochAnswer(c, l, s, r)
	}
	var forced Change
	var a Answer
	switch {
	case l.State == Granted, l.isSessionless():
		forced, a = f.forceEndIdleLease(p, c, l, s, r)
	case l.State == Draining && r.AcceptUnreconciled && f.isHeldBySurvivors(p, l, s):
		r.Reason = joinDetail(r.Reason, l.describeSurvivors())
		forced, a = f.forceEndIdleLease(p, c, l, s, r)
	case l.State == Draining:
		forced, a = f.forceReleaseDrainingLease(p, c, l, s, r)
	default:
		forced, a = f.forceDrainLiveLease(p, c, l, s, r)
	}
	return ch.merge(forced), a
}

// leaseByEpochOrBlocker returns the lease with that epoch, or else the one to name in the refusal.
func (c Case) leaseByEpochOrBlocker(e epoch.Epoch) Lease {
	for _, l := range c.Leases {
		if l.Epoch == e {
			return l
		}
	}
	return c.blockingLease()
}

func (f Facts) wrongEpochAnswer(c Case, l Lease, s Session, r ForceReleaseRequest) Answer {
	present := fmt.Sprintf("the present holder has epoch %d", l.Epoch)
	if len(c.Leases) > 1 {
		present = fmt.Sprintf("the scope has %d holders, and `forgeyard explain` lists their epochs", len(c.Leases))
	}
	return Answer{
		Code:   Rejected,
		Reason: WrongEpoch,
		Epoch:  c.Scope.Epoch,
		Holder: f.Summarize(l, s),
		Detail: fmt.Sprintf("epoch %d %s; %s", r.Epoch, describeWrongEpoch(c.Scope, r.Epoch), present),
	}
}

// describeWrongEpoch distinguishes a mistyped epoch from that of a former holder.
func describeWrongEpoch(rec Record, e epoch.Epoch) string {
	if e == 0 || e > rec.Epoch {
		return "was never issued"
	}
	return "is not the present one"
}

// raiseEpochForForce gives the scope an epoch that no lease has, so whatever the ended holder still
// sends is fenced at once.
func (f Facts) raiseEpochForForce(p Policy, rec Record, l Lease, r ForceReleaseRequest) (Change, Answer, bool) {
	rec, err := f.withNextEpoch(p, rec)
	if err != nil {
		return Change{}, newRejection(EpochExhausted, err.Error()), false
	}
	line := f.newAuditLine(r.Actor, string(r.endReason()), l, r.Reason)
	return Change{Scope: &rec, Audit: []Audit{line}}, Answer{Epoch: rec.Epoch}, true
}

// forceEndIdleLease ends a lease that nothing runs under: an unclaimed grant, a keep, or an operator's
// lease. A late claim finds it ended. It also ends a lease whose survivors the operator accepts.
func (f Facts) forceEndIdleLease(p Policy, c Case, l Lease, s Session, r ForceReleaseRequest) (Change, Answer) {
	ch, a, ok := f.raiseEpochForForce(p, c.Scope, l, r)
	if !ok {
		return ch, a
	}
	how := endDetails{by: r.Actor, detail: r.Reason, clean: true}
	ch = ch.merge(f.endLease(p, c.Apply(ch), l, s, r.endReason(), how))
	a.Code = Done
	a.Holder = f.Summarize(l, s)
	return ch, a
}

func (f Facts) forceDrainLiveLease(p Policy, c Case, l Lease, s Session, r ForceReleaseRequest) (Change, Answer) {
	ch, a, ok := f.raiseEpochForForce(p, c.Scope, l, r)
	if !ok {
		return ch, a
	}
	drained := f.startDrain(l, s, r.endReason(), r.Actor, r.Reason)
	return ch.merge(drained), f.drainingAnswer(p, drained.Leases[0], s, a.Epoch)
}

// forceReleaseDrainingLease handles a lease that is ending already. All that is left to decide is
// whether its scope opens without reconciliation, and that its holder cannot reclaim it.
func (f Facts) forceReleaseDrainingLease(p Policy, c Case, l Lease, s Session, r ForceReleaseRequest) (Change, Answer) {
	addsNothing := !r.AcceptUnreconciled && l.IsEnding()
	if addsNothing || l.EndReason == ForcedUnreconciled {
		detail := joinDetail("the lease is ending already: "+string(l.EndReason), l.describeSurvivors())
		return Change{}, Answer{
			Code:       AlreadyEnded,
			Detail:     detail,
			Lease:      &l,
			Epoch:      c.Scope.Epoch,
			Holder:     f.Summarize(l, s),
			RetryAfter: f.timeUntilEnd(p, l, s),
		}
	}
	ch, a, ok := f.raiseEpochForForce(p, c.Scope, l, r)
	if !ok {
		return ch, a
	}
	l.setEnd(r.endReason(), r.Actor, joinDetail(l.EndDetail, r.Reason))
	return ch.merge(Change{Leases: []Lease{l}}), f.drainingAnswer(p, l, s, a.Epoch)
}

func (f Facts) drainingAnswer(p Policy, l Lease, s Session, e epoch.Epoch) Answer {
	a := Answer{Code: IsDraining, Lease: &l, Epoch: e, Holder: f.Summarize(l, s), RetryAfter: f.timeUntilEnd(p, l, s)}
	if p.heldConnectionTime(l, s) > 0 && !f.Alive(s) {
		a.Detail = "node " + l.Node + " is silent and may keep a connection open, so the reset waits for its grace: up to " +
			a.RetryAfter.Round(time.Second).String()
	}
	return a
}

func (f Facts) forceReleaseWithoutHolder(c Case, r ForceReleaseRequest) (Change, Answer) {
	rec := c.Scope
	wrong := Answer{
		Code:   Rejected,
		Reason: WrongEpoch,
		Epoch:  rec.Epoch,
		Detail: fmt.Sprintf("epoch %d %s; nobody holds the scope, and its last epoch is %d",
			r.Epoch, describeWrongEpoch(rec, r.Epoch), rec.Epoch),
	}
	reopening := rec.State != Open && r.AcceptUnreconciled
	allowsEpochZero := reopening && !rec.wasGranted() // a scope can be closed before its first grant
	switch {
	case r.Epoch == 0 && !allowsEpochZero, r.Epoch > rec.Epoch:
		return Change{}, wrong
	case rec.State == Open:
		return Change{}, Answer{Code: AlreadyEnded, Detail: "nobody holds the scope", Epoch: rec.Epoch}
	case r.Epoch < rec.Epoch && !reopening:
		detail := "nobody holds the scope; it is " + string(rec.State) + ": " + rec.Reason
		return Change{}, Answer{Code: AlreadyEnded, Detail: detail, Epoch: rec.Epoch}
	case rec.State == Quarantined || !reopening:
		a := newRejection(closedReason(rec), rec.Reason)
		a.Epoch = rec.Epoch
		return Change{}, a
	case r.Epoch < rec.Epoch:
		return Change{}, wrong
	}
	return f.forceReopenScope(c, r)
}

// forceReopenScope opens a blocked scope at an operator's request, under a new epoch.
func (f Facts) forceReopenScope(c Case, r ForceReleaseRequest) (Change, Answer) {
	if a := f.checkDomainAllowsGrant(c, AcquireRequest{Purpose: Reconcile}, false); a != nil {
		return Change{}, *a
	}
	e, err := epoch.Next(c.Scope.Epoch, f.GenerationOf(c.Scope.Scope))
	if err != nil {
		return Change{}, newRejection(EpochExhausted, err.Error())
	}
	c.Scope.Epoch = e
	return f.openScope(c, r.Actor, auditaction.ReopenUnreconciled, r.Reason), Answer{Code: Done, Epoch: e}
}

func closedReason(r Record) Reason {
	if r.State == Quarantined {
		return ScopeQuarantined
	}
	return ScopeBlocked
}

// SecondPersonNeeded is the reason of a force release that was recorded as a request, and has
// ended nothing.
const SecondPersonNeeded Reason = "second-person-needed"

// How long a request waits for the second operator.
const (
	DefaultSecondPersonWithin = 15 * time.Minute
	MaxSecondPersonWithin     = 24 * time.Hour
)

// SecondPersonTime returns how long a request for a force release waits for the second operator.
func (p Policy) SecondPersonTime() time.Duration {
	return cmp.Or(p.SecondPersonWithin, DefaultSecondPersonWithin)
}

// PendingForce is a force release that one operator has requested and no second one has confirmed.
type PendingForce struct {
	ForceReleaseRequest
	Scope     scope.Scope
	At, Until time.Time
}

// ForceReleaseByOperators is ForceRelease under a policy that may need two operators. It then ends the
// lease only if the audit lines have a pending request of another operator with the same epoch and
// the same AcceptUnreconciled. Otherwise it records the request and answers SecondPersonNeeded.
// A call that would change nothing needs no second operator, and goes straight to ForceRelease.
func ForceReleaseByOperators(f Facts, p Policy, c Case, r ForceReleaseRequest, lines []Audit) (Change, Answer) {
	if p.ForceReleasePeople < 2 {
		return ForceRelease(f, p, c, r)
	}
	r.Epoch = c.resolveDelegatedEpoch(r.Epoch)
	target, hasEffect := f.forceTarget(p, c, r)
	if !hasEffect {
		return ForceRelease(f, p, c, r)
	}
	var own *PendingForce
	for _, first := range f.PendingForces(p, c, lines) {
		if first.Epoch != r.Epoch || first.AcceptUnreconciled != r.AcceptUnreconciled {
			continue // it asks for something else
		}
		if strings.EqualFold(first.Actor, r.Actor) {
			own = &first
			continue // nobody confirms their own request
		}
		r.Reason = fmt.Sprintf("%s (requested by %s: %s)", r.Reason, first.Actor, first.Reason)
		return ForceRelease(f, p, c, r)
	}
	ch := f.Settle(p, c)
	cause := "nobody can approve their own request, so this reason was not recorded. This scope needs two operators"
	if own == nil {
		cause = "this scope needs two operators"
		line := f.newAuditLine(r.Actor, r.pendingAuditAction(), target, r.Reason)
		ch = ch.merge(Change{Audit: []Audit{line}})
		own = new(pendingForceFromAudit(p, target.Scope, line))
	}
	detail := fmt.Sprintf("nothing was released: %s. "+
		"The request of %s is recorded until %s. Another operator confirms it with: %s",
		cause, own.Actor, timetext.Format(own.Until.UTC()), own.Command())
	return ch, Answer{Code: Rejected, Reason: SecondPersonNeeded, Epoch: c.Scope.Epoch, Detail: detail}
}

// PendingForces returns the requests among the audit lines of a scope that a second operator can
// still confirm. A request lapses when its time is over, and when its lease ends or is force-released.
func (f Facts) PendingForces(p Policy, c Case, lines []Audit) []PendingForce {
	if p.ForceReleasePeople < 2 {
		return nil
	}
	var out []PendingForce
	for _, line := range lines {
		r := pendingForceFromAudit(p, c.Scope.Scope, line)
		inTime := f.Now.Sub(r.At).Abs() < p.SecondPersonTime() // the clock may have been set back
		isRequest := line.Action == auditaction.ForceRequested || line.Action == auditaction.ForceUnreconciledRequested
		if !isRequest || line.Scope != r.Scope.String() || !inTime {
			continue
		}
		target, hasEffect := f.forceTarget(p, c, r.ForceReleaseRequest)
		if hasEffect && target.ID == line.Lease {
			out = append(out, r)
		}
	}
	slices.SortStableFunc(out, func(a, b PendingForce) int { return a.At.Compare(b.At) })
	return out
}

// Command returns the command line with which a second operator confirms the request.
func (r PendingForce) Command() string {
	accept := ""
	if r.AcceptUnreconciled {
		accept = " --accept-unreconciled"
	}
	return fmt.Sprintf("forgeyard force-release %s --epoch %d%s --reason \"<why>\"", r.Scope, r.Epoch, accept)
}

func pendingForceFromAudit(p Policy, s scope.Scope, line Audit) PendingForce {
	request := ForceReleaseRequest{
		Epoch:              line.Epoch,
		Actor:              line.Actor,
		Reason:             line.Reason,
		AcceptUnreconciled: line.Action == auditaction.ForceUnreconciledRequested,
	}
	return PendingForce{ForceReleaseRequest: request, Scope: s, At: line.At, Until: line.At.Add(p.SecondPersonTime())}
}

func (r ForceReleaseRequest) pendingAuditAction() string {
	if r.AcceptUnreconciled {
		return auditaction.ForceUnreconciledRequested
	}
	return auditaction.ForceRequested
}

// forceTarget returns the lease that r would end, and whether r would change anything. The lease
// has no id if r would reopen a scope without a holder.
func (f Facts) forceTarget(p Policy, c Case, r ForceReleaseRequest) (Lease, bool) {
	_, a := ForceRelease(f, p, c, r) // only a trial
	if a.Code != Done && a.Code != IsDraining {
		return Lease{}, false
	}
	c = c.Apply(f.Settle(p, c))
	if len(c.Leases) > 0 {
		return c.leaseByEpochOrBlocker(r.Epoch), true
	}
	return Lease{Scope: c.Scope.Scope, Epoch: r.Epoch}, true
}
