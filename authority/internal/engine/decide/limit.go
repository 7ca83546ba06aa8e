package decide

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// VerbLimit is the verb of a request that a grant, a quota or a rate refuses.
const VerbLimit Verb = "limit"

// Limit responds to a request with a refusal, and locks neither its scopes nor its session. It is a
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
		if !s.wouldHaveWaited(f, r, a) {
			return a
		}
		a.Code = refusal.Code
		a.Reason = refusal.Reason
		a.Detail = refusal.Detail
		a.RetryAfter = refusal.RetryAfter
		return a
	}
	return action
}

// wouldHaveWaited reports whether a request with the response a would have joined a queue, had it been allowed to.
func (s *txState) wouldHaveWaited(f lease.Facts, r Submission, a lease.Answer) bool {
	if a.Code == lease.Busy {
		return true
	}
	return a.Closed() && r.Waiter.Mode != lease.ModeRejectNew && s.waitsForClosedScopes(f, r.Waiter, r)
}

// Deny refuses a command for which its node lacks the rights, and locks nothing.
func Deny(refusal lease.Answer) Action {
	return Action{Verb: VerbLimit, queueRule: func(*txState, lease.Facts) lease.Answer { return refusal }}
}

// SubmitBeyondQuota is Submit for a request that exceeds a quota. It is submitted anyway if its operation is
// under way, because the jobs that fill the quota may wait for that operation. That is so if it continues a
// keep, or is nested at least depth levels deep. Otherwise the rule of limited decides, but a request that
// would deadlock is refused as a deadlock.
func SubmitBeyondQuota(r Submission, depth int, limited Action) Action {
	action := Submit(r)
	action.lineage = r.Waiter.Lineage
	submit := action.queueRule
	action.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		if s.promoteIfNextJob(f, r.Waiter).Continues || s.nestingDepth(operationOf(r.Waiter)) >= depth {
			return submit(s, f)
		}
		a := limited.queueRule(s, f)
		if a.Limited() && r.Wait > 0 {
			// Look for a deadlock: the jobs that fill the quota may wait for this request, and it would retry for ever.
			return *cmp.Or(s.checkDeadlock(r.Waiter.Enqueue(f.Stamp(), s.decider.Aging)), &a)
		}
		return a
	}
	return action
}
