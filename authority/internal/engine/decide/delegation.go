package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	VerbConvert    Verb = "convert"
	VerbReportUses Verb = "report-uses"
)

// recallPoll is how soon a request that has recalled a delegation may be sent again.
const recallPoll = 10 * time.Millisecond

// WithDelegation makes the action of Release offer a delegation, or grant the one that r asks for.
func WithDelegation(release Action, r lease.DelegationRequest) Action {
	both := release
	both.rule = func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
		ch, a := release.rule(f, p, c)
		return lease.Delegate(f, p, c, ch, a, r)
	}
	if r.Uses == 0 {
		return both
	}
	out := release
	out.rule = nil
	out.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		if s.isLeaseIDTaken(r.LeaseID) {
			return s.runNestedRule(f, release)
		}
		a := s.runNestedRule(f, both)
		if len(a.More) > 0 {
			a.Receipts = []epoch.Receipt{s.decider.sealReceipt(a.More[0])}
		}
		return a
	}
	return out
}

// Convert makes the running use of a delegation an ordinary lease.
func Convert(r lease.Ref, u lease.Use) Action {
	return Action{
		Verb:    VerbConvert,
		Scope:   u.Scope,
		Session: r.Session,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Convert(f, p, c, r, u)
		},
	}
}

// Recall recalls the delegation of a scope, if it has one.
func Recall(sc scope.Scope, why string) Action {
	return Action{
		Verb:  VerbSettle,
		Scope: sc,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return f.Recall(c, why), lease.Answer{Code: lease.Done}
		},
	}
}

// ReportUses adds the lines of a node's uses to the audit log, and locks nothing.
func ReportUses(lines []lease.Audit) Action {
	return Action{
		Verb: VerbReportUses,
		queueRule: func(s *txState, f lease.Facts) lease.Answer {
			for _, line := range lines {
				line.At = f.Stamp()
				s.audit = append(s.audit, line)
			}
			return lease.Answer{Code: lease.Done}
		},
	}
}

// recallForRequest recalls the delegations in the way of a request whose response depends on the holder,
// and tells it to retry. Any other request recalls them by joining the queue.
func (s *txState) recallForRequest(f lease.Facts, w waitqueue.Waiter, r Submission) (busy *lease.Answer) {
	if r.Wait > 0 && w.Mode != lease.ModeRejectNew && w.Mode != lease.ModeCancelPrevious {
		return nil
	}
	for _, a := range w.ScopeRequests {
		if !w.Takes(a) || !slices.ContainsFunc(s.leasesRelatedTo(w, a.Scope), lease.Lease.IsDelegation) {
			continue
		}
		at := Action{Scope: a.Scope}
		c := s.buildCase(at)
		d := c.Leases[slices.IndexFunc(c.Leases, lease.Lease.IsDelegation)]
		ch := f.Recall(c, w.Holder.String()+" asks for the scope")
		s.applyChange(at, ch, c.Apply(ch))
		// A request in mode reject-new must not wait, and further retries would amount to that.
		isOverdue := w.Mode == lease.ModeRejectNew && d.IsRecalled() && r.Waited >= lease.RecallTimeout
		v := c.Sessions[d.Session]
		if d.State == lease.Live && f.Alive(v) && !isOverdue {
			busy = &lease.Answer{
				Code:       lease.Busy,
				Reason:     lease.Recalling,
				Holder:     f.Summarize(d, v),
				Epoch:      c.Scope.Epoch,
				RetryAfter: recallPoll,
				Detail:     fmt.Sprintf("%s is delegated to node %s, which has not given it back yet", a.Scope, d.Node),
			}
		}
	}
	return busy
}
