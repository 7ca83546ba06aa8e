package decide

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// VerbLimit is the verb of a request that a grant, a quota or a rate refuses.
const VerbLimit Verb = "limit"

// Limit answers a request with a refusal, and locks neither its scopes nor its session. It is a
// command so that a retry gets the first response (I7). A request that has joined a queue under
// another command id is not refused either.
func Limit(w waitqueue.Waiter, refusal lease.Answer) Action {
	return Action{Verb: VerbLimit, Holder: w.Holder.Kind, waiter: w.ID, request: &w,
		queueRule: func(s *txState, f lease.Facts) lease.Answer {
			known, ok := s.lookupWaiter(w.ID)
			switch {
			case !ok || known.Session != w.Session:
				return refusal
			case known.State == waitqueue.Granted:
				return grantedResponse(nil)
			}
			return s.responseForWaiter(f, known)
		}}
}

// SubmitUnqueued is Submit for a request that may not join a queue. It is granted if it can be
// at once. Where it would have waited, the response is refusal with the present holder.
func SubmitUnqueued(r Submission, refusal lease.Answer) Action {
	r.Wait = 0
	if r.Waiter.Mode == lease.ModeCancelPrevious { // it must not stop a holder that it cannot wait for
		r.Waiter.Mode = lease.ModeQueue
	}
	action := Submit(r)
	submit := action.queueRule
	action.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		a := submit(s, f)
		if a.Code != lease.Busy && !(a.Closed() && r.Waiter.Mode != lease.ModeRejectNew && s.waitsForClosedScopes(f, r.Waiter, r)) {
			return a
		}
		a.Code, a.Reason, a.Detail, a.RetryAfter = refusal.Code, refusal.Reason, refusal.Detail, refusal.RetryAfter
		return a
	}
	return action
}

// Deny answers a command with the refusal by the rights of its node, and locks nothing.
func Deny(refusal lease.Answer) Action {
	return Action{Verb: VerbLimit, queueRule: func(*txState, lease.Facts) lease.Answer { return refusal }}
}

// SubmitBeyondQuota is Submit for a request that a quota refuses, unless its operation is under way:
// those who fill the quota may wait for that. The request must continue a keep, or be nested so deep.
// Otherwise the rule of limited decides, unless the request would close a cycle.
func SubmitBeyondQuota(r Submission, depth int, limited Action) Action {
	action := Submit(r)
	action.lineage = r.Waiter.Lineage
	submit := action.queueRule
	action.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		if s.promoteIfNextJob(f, r.Waiter).Continues || s.nestingDepth(operationOf(r.Waiter)) >= depth {
			return submit(s, f)
		}
		a := limited.queueRule(s, f)
		if a.Limited() && r.Wait > 0 { // it would be retried for as long as those who fill the quota wait for it
			return *cmp.Or(s.checkDeadlock(r.Waiter.Enqueue(f.Stamp(), s.decider.Aging)), &a)
		}
		return a
	}
	return action
}
