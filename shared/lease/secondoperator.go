package lease

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
)

// SecondPersonNeeded is the reason of a force release that was recorded as a request, and has
// ended nothing.
const SecondPersonNeeded Reason = "second-person-needed"

// The actions of the audit lines that record a request. These lines are its only record.
const (
	ForceRequested             = "force-release-requested"
	ForceUnreconciledRequested = "force-release-unreconciled-requested"
)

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

// ForceReleaseByPeople is ForceRelease under a policy that may need two operators. It then ends the
// lease only if the audit lines have a pending request of another operator with the same epoch and
// the same AcceptUnreconciled. Otherwise it records the request and answers SecondPersonNeeded.
// A call that would change nothing needs no second operator, and goes straight to ForceRelease.
func ForceReleaseByPeople(f Facts, p Policy, c Case, r ForceReleaseRequest, lines []Audit) (Change, Answer) {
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
	if own == nil {
		line := f.newAuditLine(r.Actor, r.pendingAuditAction(), target, r.Reason)
		ch = ch.merge(Change{Audit: []Audit{line}})
		own = new(pendingForceFromAudit(p, target.Scope, line))
	}
	detail := fmt.Sprintf("nothing was released: this scope needs two operators. "+
		"The request of %s is recorded until %s. Another operator confirms it with: %s",
		own.Actor, own.Until.UTC().Format(time.RFC3339), own.Command())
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
		isRequest := line.Action == ForceRequested || line.Action == ForceUnreconciledRequested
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
		Epoch: line.Epoch, Actor: line.Actor, Reason: line.Reason,
		AcceptUnreconciled: line.Action == ForceUnreconciledRequested,
	}
	return PendingForce{ForceReleaseRequest: request, Scope: s, At: line.At, Until: line.At.Add(p.SecondPersonTime())}
}

func (r ForceReleaseRequest) pendingAuditAction() string {
	if r.AcceptUnreconciled {
		return ForceUnreconciledRequested
	}
	return ForceRequested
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
