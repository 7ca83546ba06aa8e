package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/reservation"
)

// Under a HealingHook a failed reset is retried, and an idle scope is checked. Each failed attempt stays as an
// unsettled lease, so the scope's own records say how often it has failed, and when.

// markResetFailed says that the hook has failed under an ended lease, and is retried. The value says why.
const markResetFailed Mark = "reset-failed"

// ActionResetFailed is the audit action of a failed reset that is retried.
const ActionResetFailed = "reset-failed"

// The retries of a failed reset take seven minutes, without the time of the hook itself.
const (
	maxResetAttempts  = 10
	firstResetPause   = 10 * time.Second
	longestResetPause = time.Minute
)

// ResetFailure says why the reset under l has failed, if it is retried. Otherwise it is empty.
func (l Lease) ResetFailure() string { return l.CurrentMarks()[markResetFailed] }

func (c Case) listFailedResets() []Lease {
	return filter(c.Unsettled, func(l Lease) bool { return l.ResetFailure() != "" })
}

// countAttempts counts the failed resets of all jobs as one attempt. In a pool, many can fail at once.
func countAttempts(failed []Lease) int {
	retries := len(filter(failed, func(l Lease) bool { return l.Purpose == Clean }))
	if retries < len(failed) {
		return retries + 1
	}
	return retries
}

// recordFailedReset leaves the scope blocked for another attempt, or quarantines it. l has ended in c.
func (f Facts) recordFailedReset(p Policy, c Case, l Lease, why string) Change {
	by := "node " + l.Node
	attempt := countAttempts(append(c.listFailedResets(), l))
	switch {
	case p.ResetHook != HealingHook, c.Scope.State == Quarantined:
		return f.quarantineAfterFailedReset(c, by, why)
	case attempt >= maxResetAttempts:
		return f.quarantineAfterFailedReset(c, by, fmt.Sprintf("%s (the last of %d attempts)", why, attempt))
	}
	l.Unsettled = true
	l.setMark(markResetFailed, why)
	failure := fmt.Sprintf("the reset hook on %s failed, and is retried (attempt %d of %d): %s", by, attempt, maxResetAttempts, why)
	rec := c.Scope
	if !rec.Forgotten { // after a data loss, keep the stored reason: it says what an operator has to check
		rec.State, rec.Reason = Blocked, failure
	}
	return Change{Scope: &rec, Leases: []Lease{l}, Audit: []Audit{f.newAuditLine(by, ActionResetFailed, l, failure)}}
}

// checkMayRetryReset refuses a lease to clean while its scope is drained, and during the pause after a failure.
func (f Facts) checkMayRetryReset(c Case) *Answer {
	failed := c.listFailedResets()
	if len(failed) == 0 {
		return nil
	}
	isDrain := func(r reservation.Reservation) bool { return r.Kind == reservation.Drain && r.IsActiveAt(f.Now) }
	if slices.ContainsFunc(c.Promises, isDrain) {
		return &Answer{Code: Rejected, Reason: ScopeDrained, Epoch: c.Scope.Epoch, Detail: "a failed reset is not retried during a drain"}
	}
	last := slices.MaxFunc(failed, func(a, b Lease) int { return a.EndedAt.Compare(b.EndedAt) })
	doublings := min(countAttempts(failed)-1, maxResetAttempts)
	pause := min(firstResetPause<<doublings, longestResetPause)
	retryAt := last.EndedAt.Add(pause)
	if f.isDeadlinePending(retryAt, pause) {
		return &Answer{Code: Rejected, Reason: ScopeBlocked, Epoch: c.Scope.Epoch, RetryAfter: retryAt.Sub(f.Now), Detail: c.Scope.Reason}
	}
	return nil
}

// mayCheckHealth reports whether the hook may run on an open scope. Nobody else may want it, or have closed it.
func (f Facts) mayCheckHealth(p Policy, c Case) bool {
	isIdle := len(c.Leases) == 0 && c.Scope.Queued == 0
	isActive := func(r reservation.Reservation) bool { return r.IsActiveAt(f.Now) }
	isClosed := slices.ContainsFunc(c.Promises, isActive) || f.Barred(c.Scope.Scope.String(), false) != nil
	return p.ResetHook == HealingHook && isIdle && !isClosed
}
