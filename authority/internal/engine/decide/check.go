package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Check is the job for which a request to reconcile runs a check (DESIGN 5.9).
type Check struct {
	Job     waitqueue.Waiter // the request of the job itself; SubmitCheck does not submit it
	Waits   bool             // it queues behind the holders of its scopes
	Reports map[scope.Scope]Reports
}

// Reports is what the nodes have reported about a blocked scope. The caller reads it beforehand, because a
// transaction does not load it.
type Reports struct {
	MayCheck    bool
	ForgottenAt time.Time // of the record that was read with them
	Silent      []string
}

// SubmitCheck grants the lease to reconcile a scope if blocks that a check may lift are the only obstacle of
// the job. The request never queues. Only the refusal of the job is recorded, not that of its check.
func SubmitCheck(r Submission, check Check) Action {
	r.Wait = 0
	a := Submit(r)
	a.request = nil
	a.evidence = true
	a.operation = check.Job.Lineage
	a.others = slices.DeleteFunc(check.Job.Scopes(), func(sc scope.Scope) bool { return sc == a.Scope })
	a.allReservations = slices.ContainsFunc(check.Job.ScopeRequests, func(ask waitqueue.ScopeRequest) bool { return ask.Reservation != "" })
	a.queueRule = func(s *txState, f lease.Facts) lease.Answer { return s.submitCheck(f, r, check) }
	return a
}

func (s *txState) submitCheck(f lease.Facts, r Submission, check Check) lease.Answer {
	v, _ := s.lookupSession(r.Waiter.Session)
	if refused := f.CheckSession(v, r.Waiter.Session, r.Nonce); refused != nil {
		return *refused
	}
	check.Job = s.promoteIfFinishing(f, check.Job)
	var scopes []jobScope
	for _, a := range check.Job.ScopeRequests {
		policy := s.policyOf(a.Scope)
		records := s.settleScope(f, a.Scope, v.ID)
		scopes = append(scopes, jobScope{ask: a, policy: policy, records: records})
	}
	checkedIndex := slices.Index(check.Job.Scopes(), r.Waiter.ScopeRequests[0].Scope)
	checked := scopes[checkedIndex]
	if refused := check.findObstacle(f, checked, scopes); refused != nil {
		return *refused
	}
	granted := s.submitRequest(f, r)
	if granted.Code == lease.Acquired {
		s.audit = append(s.audit, check.auditOverride(f, checked, *granted.Lease)...)
	}
	return granted
}

// jobScope is one scope of a job, with its settled records.
type jobScope struct {
	ask     waitqueue.ScopeRequest
	policy  lease.Policy
	records lease.Case
}

func (j jobScope) isBlocked(f lease.Facts) bool {
	return f.EffectiveRecord(j.policy, j.records.Scope).State == lease.Blocked
}

// admitOnceReopened is Admit as it would decide after a check has passed.
func (j jobScope) admitOnceReopened(f lease.Facts, r lease.AcquireRequest) (lease.Answer, bool) {
	if j.isBlocked(f) {
		j.records.Scope.State = lease.Open
		j.records.Leases = slices.DeleteFunc(slices.Clone(j.records.Leases), func(l lease.Lease) bool { return l.Purpose != lease.Work })
	}
	return f.Admit(j.policy, j.records, r)
}

// findObstacle returns why the check of one of the job's scopes must not run now, or nil. It is pure.
func (c Check) findObstacle(f lease.Facts, checked jobScope, all []jobScope) *lease.Answer {
	if !checked.isBlocked(f) { // the queue of an open scope would only say that others go first
		refusal, _ := f.Admit(checked.policy, checked.records, lease.AcquireRequest{Session: c.Job.Session, Purpose: lease.Reconcile})
		return &refusal
	}
	isResetInstead := checked.policy.ResetsBlockedScope() // checkMayLiftBlock gives a better reason for it
	if !checked.policy.PermitsCheck() && !isResetInstead {
		return c.refuseCheck(f, checked, lease.NotAllowed, policyForbidsCheck)
	}
	for _, j := range all {
		if j.ask.Scope != checked.ask.Scope && c.isHeldAroundJob(j) {
			continue
		}
		if refused := c.findScopeObstacle(f, j); refused != nil {
			return new(prefixScope(c.Job, j.ask.Scope, *refused))
		}
	}
	return nil
}

// isHeldAroundJob reports whether the operation of the job holds the scope. The job then shares or inherits
// that lease.
func (c Check) isHeldAroundJob(j jobScope) bool {
	return slices.ContainsFunc(j.records.Leases, func(l lease.Lease) bool {
		isNested := l.Session == c.Job.Session && l.Lineage != c.Job.Lineage
		isOfOperation := !l.IsKeep() && lease.PartOf(c.Job.Lineage, l.Lineage)
		return isOfOperation && (isNested || c.Job.Heir)
	})
}

// findScopeObstacle returns what keeps the job from one scope, besides a block that a check may lift and the
// holders that the job would wait for.
func (c Check) findScopeObstacle(f lease.Facts, j jobScope) *lease.Answer {
	if j.isBlocked(f) {
		if refused := c.checkMayLiftBlock(f, j); refused != nil {
			return refused
		}
	}
	answer, ok := j.admitOnceReopened(f, c.Job.Request(j.ask))
	isOnlyHeld := answer.Code == lease.Busy && answer.Reason == lease.NoReason
	getsItLater := c.Waits || slices.ContainsFunc(j.records.Leases, lease.Lease.IsDelegation)
	if ok || (isOnlyHeld && getsItLater) {
		return nil
	}
	return &answer
}

const policyForbidsCheck = "a check needs `check: allowed` and `on_unclean_end: reconcile` in the policy of the scope, and no `reopen: operators`"

// refuseCheck lets a job that waits do so for a scope that may reopen by itself, as it would without its check.
func (c Check) refuseCheck(f lease.Facts, j jobScope, why lease.Reason, detail string) *lease.Answer {
	prospect := describeProspect(f, j.policy, j.records)
	if prospect != "" && c.Waits {
		return newCheckRefusal(lease.ScopeReopening, detail+". "+prospect)
	}
	return newCheckRefusal(why, detail)
}

// checkMayLiftBlock returns why no check may reopen a blocked scope for the job, or nil.
func (c Check) checkMayLiftBlock(f lease.Facts, j jobScope) *lease.Answer {
	rec := j.records.Scope
	unsettled := j.records.Unsettled
	reports := c.Reports[j.ask.Scope]
	hasAllReports := reports.MayCheck && reports.ForgottenAt.Equal(rec.ForgottenAt)
	switch {
	case j.policy.ResetsBlockedScope():
		return newCheckRefusal(lease.ScopeCleaning, "it is reset first")
	case !j.policy.PermitsCheck():
		return c.refuseCheck(f, j, lease.ScopeBlocked, policyForbidsCheck)
	case !f.MayCheck(j.policy, rec, unsettled, !hasAllReports):
		return c.refuseCheck(f, j, lease.ScopeBlocked, describeMissingReport(unsettled, reports))
	case j.ask.Expected != nil:
		detail := fmt.Sprintf("expected_version %d: a check would raise the epoch of the scope", *j.ask.Expected)
		return newCheckRefusal(lease.VersionConflict, detail)
	}
	return nil
}

func describeMissingReport(unsettled []lease.Lease, reports Reports) string {
	for _, l := range unsettled {
		if !l.Accounted {
			return "node " + l.Node + " has not reported all that it did, and may still act"
		}
	}
	if len(reports.Silent) > 0 {
		return "node " + reports.Silent[0] + " has not reported since a data loss, and may still act"
	}
	return "former holders may have left more than this site knows. After a takeover, an operator has to check the scope"
}

func newCheckRefusal(why lease.Reason, detail string) *lease.Answer {
	return &lease.Answer{Code: lease.Rejected, Reason: why, Detail: detail}
}

// auditOverride returns the audit line for a check that overrides a freeze. The grant to the job cannot record
// that, because none follows a failed check.
func (c Check) auditOverride(f lease.Facts, j jobScope, l lease.Lease) []lease.Audit {
	plain := c.Job.Request(j.ask)
	plain.Override = ""
	refusal, _ := j.admitOnceReopened(f, plain)
	if refusal.Reason != lease.ScopeFrozen {
		return nil
	}
	return []lease.Audit{{
		At:     f.Stamp(),
		Actor:  l.Holder.String(),
		Action: auditaction.FreezeOverridden,
		Scope:  l.Scope.String(),
		Lease:  l.ID,
		Node:   l.Node,
		Epoch:  l.Epoch,
		Reason: j.ask.Override + "; " + refusal.Reservation.String(),
	}}
}
