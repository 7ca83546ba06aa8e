package lease

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// needsResetAfter reports whether the reset hook must run after such an end, even if every write got
// a response. It must if the policy is clean and the holder did not release the scope
// (DESIGN 3, ScopePolicy 3; FC-82).
func (p Policy) needsResetAfter(why EndReason) bool {
	isExempt := why == Released || why == HandedOff || why == ForcedUnreconciled
	return p.OnUncleanEnd == CleanAfter && !isExempt
}

// markLeader is on the lease of a caller that has declared itself a controller.
const markLeader Mark = "leader"

// forEndOf returns the policy that decides the end of l. A free scope with a hook is free in every decision but
// this one: the unclean end of an ordinary lease with units blocks it until the hook has run.
//
// A lease without units has neighbours that a reset would disturb. The standby of a leader must not wait for a
// reset that no rule asks for: the node with the hook may be the one that has failed.
func (p Policy) forEndOf(l Lease) Policy {
	runsJobOrHook := l.Purpose != Reconcile && !l.IsKeep() && !l.hasMark(markLeader)
	if p.ResetsFreeScope && runsJobOrHook && l.hasOrdinarySlot() {
		p.OnUncleanEnd = CleanAfter
	}
	return p.ForLease(l)
}

// ResetsBlockedScope reports whether a reset hook may open the scope when it is blocked.
func (p Policy) ResetsBlockedScope() bool { return p.OnUncleanEnd == CleanAfter || p.ResetsFreeScope }

// CleanedRequest is a release by a session that has run the reset hook of the
// scope under its lease, with the gate closed.
type CleanedRequest struct {
	ReleaseRequest
	Failed string // why the hook did not clean; empty: it did

	// IsHostStarting says that the node has just returned, so a failure is retried under any hook.
	IsHostStarting bool
}

// Cleaned ends the lease that r names when its session reports that the reset hook has run. The reset
// settles what this session and earlier holders have left. The scope then opens, unless a concurrent
// holder has left something too.
//
// If the hook has failed and is not retried, the scope is quarantined until an operator has resolved it.
// If the scope was touched during the lease, it waits for another reset.
// Like Release, Cleaned answers AlreadyEnded to a retry.
func Cleaned(f Facts, p Policy, c Case, r CleanedRequest) (Change, Answer) {
	hook := hookSucceeded
	if r.Failed != "" {
		hook = hookFailed
	}
	ch, a := f.releaseLease(p, c, r.ReleaseRequest, hook)
	if a.Code != Done {
		return ch, a
	}
	by := "node " + a.Lease.Node
	after := c.Apply(ch)
	switch {
	case hook == hookFailed:
		failed := *a.Lease
		if r.IsHostStarting {
			failed.setMark(markHostDown, "")
		}
		ch = ch.merge(f.recordFailedReset(p, after, failed, r.Failed))
	case a.Lease.Unsettled && a.Lease.isTouchedSinceReset(hook): // this reset settles nothing
	case after.Scope.State == Blocked && !mayHaveUnrecordedHolder(after.Scope, *a.Lease):
		ch = ch.merge(f.settleAfterReset(after, by, *a.Lease))
		a.Lease.Unsettled = false
	}
	return ch, a
}

// settleAfterReset settles what the hook has undone under l. Nobody has checked what a concurrent lease
// left, so its leases and effects stay as they are, and the scope stays closed.
func (f Facts) settleAfterReset(c Case, by string, l Lease) Change {
	if !slices.ContainsFunc(c.Unsettled, l.overlapsEndOf) {
		undone := Change{Evidence: f.markEffectsUndone(c.Evidence, by)}
		return undone.merge(f.openAfterReset(c, by))
	}
	own := filter(c.Evidence, func(e Evidence) bool { return e.Effect.Lease == l.ID })
	l.Unsettled = false
	return Change{Leases: []Lease{l}, Evidence: f.markEffectsUndone(own, by)}
}

// openAfterReset opens the scope. Its audit line repeats the reason of the block, unless that only announced the reset.
func (f Facts) openAfterReset(c Case, by string) Change {
	why := "the reset hook has run"
	due := filter(c.Unsettled, Lease.IsResetDue)
	wasOnlyDue := len(due) > 0 && len(due) == len(c.Unsettled)
	if wasOnlyDue && !c.Scope.Forgotten {
		last := findLastEnded(due)
		c.Scope.Reason = ""
		if last.Purpose != Clean { // that one only stands in for an unknown use
			why += " after " + last.Holder.String()
		}
	}
	return f.openScope(c, by, auditaction.ScopeCleaned, why)
}

// findLastEnded needs at least one lease.
func findLastEnded(ended []Lease) Lease {
	return slices.MaxFunc(ended, func(a, b Lease) int { return a.EndedAt.Compare(b.EndedAt) })
}

// overlapsEndOf reports whether other, which is unsettled, ended while l was held. No lease to
// work is granted before every earlier one is settled. A lease to clean is, but only leases
// without a unit can run beside it. A restored lease has no unit either, and ended long before.
func (l Lease) overlapsEndOf(other Lease) bool {
	if other.ID == l.ID {
		return false
	}
	if other.hasSurvivors() { // they may have undone the reset
		return true
	}
	endedBeside := other.Units() == 0 && !other.isRestored() && other.hasEndedAfterGrantOf(l)
	return l.Purpose == Work || endedBeside
}

// hasEndedAfterGrantOf asks the epochs first, because the clock may have been set back. l has ended.
func (l Lease) hasEndedAfterGrantOf(other Lease) bool {
	switch {
	case l.Epoch > other.Epoch:
		return true
	case l.standsInForTouch(): // it ended when it got its epoch
		return false
	}
	return l.EndedAt.After(other.AcquiredAt)
}

// mayHaveUnrecordedHolder reports whether a holder without a record may have acted beside l. Only a lease
// that was granted to clean, after the data loss, had the scope for itself. One from before
// has ended early, by the data loss or for an earlier reason.
func mayHaveUnrecordedHolder(rec Record, l Lease) bool {
	return rec.Forgotten && (l.Purpose != Clean || l.EndReason != Released)
}

func (f Facts) quarantineAfterFailedReset(c Case, by, why string) Change {
	rec := c.Scope
	rec.State = Quarantined
	rec.Reason = fmt.Sprintf("the reset hook on %s failed: %s", by, strings.TrimSpace(why))
	line := f.newAuditLine(by, auditaction.ScopeQuarantined, Lease{Scope: rec.Scope, Epoch: rec.Epoch}, rec.Reason)
	return Change{Scope: &rec, Audit: []Audit{line}}
}

// markEffectsUndone closes the evidence of effects that a reset took back: they are as if
// they had failed.
func (f Facts) markEffectsUndone(evidence []Evidence, by string) []Evidence {
	var out []Evidence
	for _, e := range evidence {
		if !e.Unresolved() {
			continue
		}
		e.Observation = &Observation{Outcome: effect.Failed, Seen: Undone, By: by, At: f.Stamp()}
		e.Effect.State = effect.Reconciled
		e.Effect.Reason = string(effect.Failed) + ": " + Undone
		e.Effect.SettledAt = f.Stamp()
		out = append(out, e)
	}
	return out
}

// Undone is what is seen of an effect after the scope was reset.
const Undone = "undone by the reset hook"

// postponeReset takes closeUntilReset out of a release that is to make a keep. A reset would end that keep.
func postponeReset(release Change, l Lease) Change {
	l.Unsettled = false
	l.Marks = l.Marks.without(markResetDue)
	rec := *release.Scope
	rec.State, rec.Reason = Open, ""
	release.Audit = filter(release.Audit, func(line Audit) bool { return line.Action != auditaction.ResetDue })
	return release.merge(Change{Scope: &rec, Leases: []Lease{l}})
}

// MayLackResetSinceTakeover reports whether the last use of a scope may have been at the site that this one has
// replaced. An operator who opens the whole domain does not say that each device was reset.
func (f Facts) MayLackResetSinceTakeover(r Record) bool {
	d := f.domainOf(r.Scope)
	if d == nil || !f.Serves(r.Scope) {
		return false
	}
	isOpenedAfterTakeover := d.Last.Action == domain.TakenOver && d.Unseen == 0
	return isOpenedAfterTakeover && r.Epoch.Generation() < d.Last.Generation
}

// LeavesUnitsWithoutReset reports whether l has passed its scope on without a reset, and the next lease has not
// taken all of its units. next is zero if no lease has followed.
func (l Lease) LeavesUnitsWithoutReset(next Lease) bool {
	passesDueResetOn := l.EndReason == Continued && next.hasMark(markResetDue)
	skipsReset := l.EndReason == HandedOff || passesDueResetOn
	isLeft := func(slot int) bool { return !slices.Contains(next.Slots, slot) }
	return skipsReset && slices.ContainsFunc(l.Slots, isLeft)
}

// WaitsOnlyForReset reports whether a reset is all that the unsettled leases of a scope need.
func WaitsOnlyForReset(unsettled []Lease) bool {
	isOtherObstacle := func(l Lease) bool { return !l.IsResetDue() && !l.hasOnlyFailedReset() }
	return len(unsettled) > 0 && !slices.ContainsFunc(unsettled, isOtherObstacle)
}

// hasOnlyFailedReset reports whether l was released cleanly, except that its reset has failed.
func (l Lease) hasOnlyFailedReset() bool {
	isCleanRelease := l.EndReason == Released && l.Accounted && l.Unknown == 0
	return isCleanRelease && l.ResetFailure() != "" && !l.hasSurvivors()
}

// OpenWithoutHook opens a scope that only waits for a reset, once no node has a hook for it.
func OpenWithoutHook(f Facts, p Policy, c Case) (Change, Answer) {
	if !f.waitsForMissingHook(p, c) {
		return Change{}, Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "the scope does not wait for a hook that is gone"}
	}
	c.Scope.Reason = "" // the audit line would repeat that it waits
	ch := f.openScope(c, Authority, auditaction.ScopeReopened, "no node has a reset hook for it any more")
	return ch, Answer{Code: Done, Epoch: c.Scope.Epoch}
}

func (f Facts) waitsForMissingHook(p Policy, c Case) bool {
	if p.ResetHook != NoResetHook || c.Scope.State != Blocked {
		return false
	}
	isTaken := slices.ContainsFunc(c.Leases, func(l Lease) bool { return l.Purpose != Work })
	needsCheck := c.Scope.Forgotten || len(c.Evidence) > 0 || f.mayBeUncheckedSinceTakeover(p, c.Scope, Lease{})
	return WaitsOnlyForReset(c.Unsettled) && !isTaken && !needsCheck
}

// Under a HealingHook a failed reset is retried, and an idle scope is checked. The first and the last failed
// attempt stay as unsettled leases, so the scope's own records say how often it has failed, and when.

// markResetFailed says that the hook has failed under an ended lease, and is retried. The value says why.
const markResetFailed Mark = "reset-failed"

// markResetAttempt counts the failed resets in a row, up to the one under its lease.
const markResetAttempt Mark = "reset-attempt"

// ResetAttemptsUntilOverdue is the number of failures in a row at which an operator is told. The retries go on.
// The pauses before it take seven minutes.
const ResetAttemptsUntilOverdue = 10

const (
	firstResetPause   = 10 * time.Second
	longestResetPause = time.Minute
)

// ResetFailure says why the reset under l has failed, if it is retried. Otherwise it is empty.
func (l Lease) ResetFailure() string { return l.CurrentMarks()[markResetFailed] }

func (c Case) listFailedResets() []Lease {
	return filter(c.Unsettled, func(l Lease) bool { return l.ResetFailure() != "" })
}

// CountFailedResets returns how often in a row the reset of a scope has failed, from its unsettled leases.
// The failed resets of all jobs count as one attempt. In a pool, many can fail at once.
func CountFailedResets(unsettled []Lease) int {
	retries := 0
	ofJobs := 0
	marked := 0
	for _, l := range unsettled {
		attempt, _ := strconv.Atoi(l.Marks[markResetAttempt]) // Data 0.4: it set none, and kept every lease
		marked = max(marked, attempt)
		switch {
		case l.ResetFailure() == "":
		case l.Purpose == Clean:
			retries++
		default:
			ofJobs = 1
		}
	}
	return max(marked, retries+ofJobs)
}

// recordFailedReset leaves the scope blocked for another attempt, or quarantines it. l has ended in c.
func (f Facts) recordFailedReset(p Policy, c Case, l Lease, why string) Change {
	by := "node " + l.Node
	isRetried := p.retriesReset(c) || l.HasLostHost()
	if !isRetried || c.Scope.State == Quarantined {
		return f.quarantineAfterFailedReset(c, by, why)
	}
	earlier := CountFailedResets(c.Unsettled)
	attempt := max(earlier, 1)
	if l.Purpose == Clean {
		attempt = earlier + 1
	}
	l.Unsettled = true
	l.setMark(markResetFailed, why)
	l.setMark(markResetAttempt, strconv.Itoa(attempt))
	failure := fmt.Sprintf("the reset hook on %s failed, and is retried (attempt %d): %s", by, attempt, why)
	rec := c.Scope
	if !rec.Forgotten { // after a data loss, keep the stored reason: it says what an operator has to check
		rec.State, rec.Reason = Blocked, failure
	}
	ch := Change{Scope: &rec, Leases: append(c.settleFormerRetries(), l)}
	ch.Audit = []Audit{f.newAuditLine(by, auditaction.ResetFailed, l, failure)}
	if attempt == ResetAttemptsUntilOverdue && attempt > earlier {
		ch.Audit = append(ch.Audit, f.newAuditLine(Authority, auditaction.ResetOverdue, l, failure))
	}
	return ch
}

// settleFormerRetries returns the failed retries as settled, except the first failure. Retries never stop, and
// each decision on the scope reads its unsettled leases.
func (c Case) settleFormerRetries() []Lease {
	failed := c.listFailedResets()
	if len(failed) == 0 {
		return nil
	}
	first := slices.MinFunc(failed, func(a, b Lease) int { return cmp.Compare(a.Epoch, b.Epoch) })
	var settled []Lease
	for _, l := range failed {
		if l.ID != first.ID && l.Purpose == Clean && l.hasOnlyFailedReset() {
			l.Unsettled = false
			settled = append(settled, l)
		}
	}
	return settled
}

// checkMayRetryReset refuses a lease to clean while its scope is drained, and during the pause after a failure.
func (f Facts) checkMayRetryReset(c Case) *Answer {
	failed := c.listFailedResets()
	if len(failed) == 0 {
		return nil
	}
	isDrain := func(r reservation.Reservation) bool { return r.Kind == reservation.Drain && f.IsInForce(r) }
	if slices.ContainsFunc(c.Reservations, isDrain) {
		return &Answer{Code: Rejected, Reason: ScopeDrained, Epoch: c.Scope.Epoch, Detail: "a failed reset is not retried during a drain"}
	}
	last := findLastEnded(failed)
	doublings := min(CountFailedResets(failed)-1, ResetAttemptsUntilOverdue)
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
	isClosed := slices.ContainsFunc(c.Reservations, f.IsInForce) || f.CheckSiteMayGrant(c.Scope.Scope.String(), false) != nil
	return p.ResetHook == HealingHook && isIdle && !isClosed
}

// The marks of a lease on a device name that the inventory of its tenant has never listed.
const (
	// markUnlisted: a hook matches the name, and is skipped. The value is the warning for the user.
	markUnlisted Mark = "unlisted"
	// markSkipsReset: the node runs no reset hook at the release.
	markSkipsReset Mark = "skips-reset"
)

// MarkUnlisted returns l as a lease that skips the reset. If a hook matches its scope, it also gets a warning.
func (l Lease) MarkUnlisted(hasHook bool) Lease {
	l.Marks = l.Marks.with(markSkipsReset, "")
	if hasHook {
		l.Marks = l.Marks.with(markUnlisted, l.Scope.String()+" is not reset, because it is not in the inventory; an operator can add it to `devices`")
	}
	return l
}

// WarnOfMisspelling returns l with a warning that its name may be misspelt. That of MarkUnlisted follows it.
func (l Lease) WarnOfMisspelling(warning string) Lease {
	l.Marks = l.Marks.with(markUnlisted, strings.TrimSpace(warning+" "+l.Marks[markUnlisted]))
	return l
}

// markUntied is on the lease of a device that another node may get next.
const markUntied Mark = "untied"

// MarkUntied returns l as the lease of a device that is not tied to the node of l.
func (l Lease) MarkUntied() Lease {
	l.Marks = l.Marks.with(markUntied, "")
	return l
}

// IsOfUntiedDevice reports whether a run under l needs a fence. If a device is tied to one node, the next holder and
// the reset pass the same sidecar, which first ends the job before. Peer 0.9: its grants never say so.
func (l Lease) IsOfUntiedDevice() bool { return l.hasMark(markUntied) }

// Warning returns what the holder of l should tell its user, or "".
func (l Lease) Warning() string {
	return joinDetail(l.Marks[markUnlisted], l.Marks[markFollowsUncheckedEnd])
}

// SkipsReset reports whether l is released without the reset hook, although one may match its scope.
func (l Lease) SkipsReset() bool { return l.hasMark(markSkipsReset) || l.IsShared() }
