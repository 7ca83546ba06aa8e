package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// minQueueGrowth is how many requests a queue must gain to count as growing.
const minQueueGrowth = 10

func checkOrphanedReservations(f *facts) verdict {
	var v verdict
	alive := 0
	for _, r := range f.Reservations {
		s, err := scope.Parse(r.On)
		r = r.At(f.Now)
		if err != nil || r.Kind != reservation.Units || !r.State.Alive() {
			continue
		}
		alive++
		release := fmt.Sprintf(`%sreservations release %s --reason "orphaned"`, cliPrefix, r.ID)
		if slots := f.policy(s).Slots(); r.Units > slots {
			v.addFinding(Warning, "Reservation %s of %s needs %s of %s, which now has %d.", r.ID, r.Owner, formatCount(r.Units, "unit"), s, slots).withScope(s).
				setAdvice("Nobody can use it. Restore the policy, or tell its owner and release it.", release)
		} else if unused := f.Now.Sub(r.StartsAt); unused > f.limits.UnusedReservation {
			v.addFinding(Warning, "Reservation %s of %s has been active on %s for %s, and nobody has used it.", r.ID, r.Owner, s, formatDuration(unused)).withScope(s).
				setAdvice("Ask its owner, then release it.", release)
		}
	}
	v.summary = fmt.Sprintf("Checked %s.", formatCount(alive, "reservation"))
	return v
}

func checkOrphanedWaiters(f *facts) verdict {
	const advice = "Restart one replica: it checks every queue when it starts."
	v := verdict{summary: queuesSummary(f)}
	for _, w := range f.Waiters {
		if why := orphanedWaiterReason(f, w); why != "" {
			s := w.ScopeRequests[0].Scope
			v.addFinding(Warning, "Request %s of %s still waits for %s, although %s.", w.ID, w.Holder, s, why).withScope(s).setAdvice(advice, restartCommand)
		}
	}
	for s, queue := range f.Queues {
		if isQueueStuck(f, s, queue) {
			v.addFinding(Warning, "%s is free, and is not granted to %s, which has waited for %s.", s, queue[0].Holder, formatDuration(f.Now.Sub(queue[0].EnqueuedAt))).
				withScope(s).setAdvice(advice, restartCommand)
		}
	}
	return v
}

// orphanedWaiterReason says why a request should have left its queue. It is empty if it should not.
func orphanedWaiterReason(f *facts, w waitqueue.Waiter) string {
	switch s, known := f.SessionsByID[w.Session]; {
	case !known:
		return "its session does not exist"
	case f.isSweepOverdue(s.ExpiresAt):
		return "its session expired " + formatDuration(f.Now.Sub(s.ExpiresAt)) + " ago"
	case f.isSweepOverdue(w.WaitUntil):
		return "its deadline passed " + formatDuration(f.Now.Sub(w.WaitUntil)) + " ago"
	}
	return ""
}

// isQueueStuck reports whether a free scope is neither granted nor due (I9). It ignores queues that
// may wait for something else: for other scopes, for their domain, or for an operator.
func isQueueStuck(f *facts, s scope.Scope, queue []waitqueue.Waiter) bool {
	if !f.isSweepOverdue(f.Records[s].DueAt) || !f.isSweepOverdue(queue[0].EnqueuedAt) || f.listStatuses(s, nil)[0] != operator.StatusFree {
		return false
	}
	return !slices.ContainsFunc(queue, func(w waitqueue.Waiter) bool {
		return len(w.ScopeRequests) > 1 || w.Parked != "" || orphanedWaiterReason(f, w) != ""
	})
}

// isDomainBarred reports whether the site grants nothing in the domain of a scope.
func isDomainBarred(f *facts, s scope.Scope) bool {
	return f.rules.CheckSiteMayGrant(s.String(), false) != nil
}

// checkLongWaits leaves out parked requests, and those that wait for their domain. Their scope is
// closed on purpose, or is a finding already. It also leaves out the standby of a controller.
func checkLongWaits(f *facts) verdict {
	v := verdict{summary: queuesSummary(f)}
	for s, queue := range f.Queues {
		var oldest *waitqueue.Waiter
		for i := range queue {
			w := &queue[i]
			if w.Parked != "" || operator.IsStandby(w, f.Held[s]) {
				continue
			}
			if oldest == nil || w.EnqueuedAt.Before(oldest.EnqueuedAt) {
				oldest = w
			}
		}
		if oldest == nil || f.Now.Sub(oldest.EnqueuedAt) <= f.limits.LongWait || isDomainBarred(f, s) {
			continue
		}
		v.addFinding(Warning, "%s has waited for %s for %s, in a queue of %d. %s", oldest.Holder, s, formatDuration(f.Now.Sub(oldest.EnqueuedAt)), len(queue), describeHolders(f, s)).
			withScope(s).setAdvice("Show the holder, and ask its owner.", explainCommand(s))
	}
	return v
}

func checkQueueGrowth(f *facts) verdict {
	v := verdict{summary: queuesSummary(f)}
	if f.queuesBefore == nil {
		v.summary = fmt.Sprintf("Checked the length of %s. Their growth is known %s after the start of this replica.", formatCount(len(f.Queues), "queue"), formatDuration(f.limits.QueueWindow))
	}
	for s, queue := range f.Queues {
		now := len(queue)
		half := f.queuesHalfway[s]
		before := f.queuesBefore[s]
		if now < minQueueGrowth {
			continue
		}
		if limit := f.policy(s).QueueLimit; limit > 0 && now*10 >= limit*9 {
			v.addFinding(Warning, "The queue of %s has %s, and rejects new ones at %d. %s", s, formatCount(now, "request"), limit, describeHolders(f, s)).
				withScope(s).setAdvice("Show the holder. If it works well, raise the capacity or queue_limit.", explainCommand(s))
		} else if f.queuesBefore != nil && before < half && half < now && now-before >= minQueueGrowth {
			v.addFinding(Warning, "The queue of %s grew from %d to %s within %s. %s", s, before, formatCount(now, "request"), formatDuration(f.limits.QueueWindow), describeHolders(f, s)).
				withScope(s).setAdvice("Show the holder. If it works well, raise the capacity or use --mode latest.", explainCommand(s))
		}
	}
	return v
}

func queuesSummary(f *facts) string {
	return fmt.Sprintf("Checked %s in %s.", formatCount(len(f.Waiters), "request"), formatCount(len(f.Queues), "queue"))
}

// describeHolders is a sentence about the holders of a scope.
func describeHolders(f *facts, s scope.Scope) string {
	leases := f.Held[s]
	if len(leases) == 0 {
		return "Nobody holds the scope."
	}
	var longest time.Duration
	for _, l := range leases {
		longest = max(longest, f.Now.Sub(l.AcquiredAt))
	}
	return fmt.Sprintf("It is held by %s, for %s.", formatHolders(leases), formatDuration(longest))
}
