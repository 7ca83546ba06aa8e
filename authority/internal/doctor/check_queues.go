package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// leastGrowth is how many requests a queue must gain to count as growing.
const leastGrowth = 10

func checkReservations(f *facts) verdict {
	var v verdict
	alive := 0
	for _, r := range f.Promises {
		s, err := scope.Parse(r.On)
		if r = r.At(f.Now); err != nil || r.Kind != reservation.Units || !r.State.Alive() {
			continue
		}
		alive++
		release := fmt.Sprintf(`%sreservations release %s --reason "orphaned"`, cli, r.ID)
		if slots := f.policy(s).Slots(); r.Units > slots {
			v.add(Warning, "Reservation %s of %s needs %s of %s, which now has %d.", r.ID, r.Owner, count(r.Units, "unit"), s, slots).ofScope(s).
				next("Nobody can use it. Restore the policy, or tell its owner and release it.", release)
		} else if unused := f.Now.Sub(r.StartsAt); unused > f.limits.UnusedReservation {
			v.add(Warning, "Reservation %s of %s has kept %s for %s, and nobody has used it.", r.ID, r.Owner, s, lasting(unused)).ofScope(s).
				next("Ask its owner, then release it.", release)
		}
	}
	v.summary = fmt.Sprintf("Looked at %s.", count(alive, "reservation"))
	return v
}

func checkWaiters(f *facts) verdict {
	const advice = "Restart one replica: it checks every queue when it starts."
	v := verdict{summary: lookedAtQueues(f)}
	for _, w := range f.Waiters {
		if why := orphaned(f, w); why != "" {
			s := w.Asks[0].Scope
			v.add(Warning, "Request %s of %s still waits for %s, although %s.", w.ID, w.Holder, s, why).ofScope(s).next(advice, restart)
		}
	}
	for s, queue := range f.queues {
		if forgotten(f, s, queue) {
			v.add(Warning, "%s is free, and is not granted to %s, which has waited for %s.", s, queue[0].Holder, lasting(f.Now.Sub(queue[0].EnqueuedAt))).
				ofScope(s).next(advice, restart)
		}
	}
	return v
}

// orphaned says why a request should have left its queue. It is empty if it should not.
func orphaned(f *facts, w waitqueue.Waiter) string {
	switch s, known := f.sessions[w.Session]; {
	case !known:
		return "its session does not exist"
	case f.overdue(s.ExpiresAt):
		return "its session expired " + lasting(f.Now.Sub(s.ExpiresAt)) + " ago"
	case f.overdue(w.WaitUntil):
		return "its time ended " + lasting(f.Now.Sub(w.WaitUntil)) + " ago"
	}
	return ""
}

// forgotten reports whether a free scope is neither granted nor due (I9). It leaves out queues
// that may wait for something else: for other scopes, for their domain, or for a person.
func forgotten(f *facts, s scope.Scope, queue []*waitqueue.Waiter) bool {
	r := f.scopes[s]
	if r.State != lease.Open || len(f.held[s]) > 0 || barred(f, s) || !f.overdue(r.DueAt) || !f.overdue(queue[0].EnqueuedAt) {
		return false
	}
	return !slices.ContainsFunc(queue, func(w *waitqueue.Waiter) bool { return len(w.Asks) > 1 || w.Parked != "" || orphaned(f, *w) != "" })
}

// barred reports whether the site grants nothing in the domain of a scope.
func barred(f *facts, s scope.Scope) bool { return f.rules.Barred(s.String(), false) != nil }

// checkLongWaits leaves out parked requests, and those that wait for their domain. Their scope is
// closed on purpose, or is a finding already.
func checkLongWaits(f *facts) verdict {
	v := verdict{summary: lookedAtQueues(f)}
	for s, queue := range f.queues {
		var oldest *waitqueue.Waiter
		for _, w := range queue {
			if w.Parked == "" && (oldest == nil || w.EnqueuedAt.Before(oldest.EnqueuedAt)) {
				oldest = w
			}
		}
		if oldest == nil || f.Now.Sub(oldest.EnqueuedAt) <= f.limits.LongWait || barred(f, s) {
			continue
		}
		v.add(Warning, "%s has waited for %s for %s, in a queue of %d. %s", oldest.Holder, s, lasting(f.Now.Sub(oldest.EnqueuedAt)), len(queue), heldBy(f, s)).
			ofScope(s).next("Show the holder, and ask its owner.", explain(s))
	}
	return v
}

func checkGrowth(f *facts) verdict {
	v := verdict{summary: lookedAtQueues(f)}
	if f.queuesBefore == nil {
		v.summary = fmt.Sprintf("Looked at the length of %s. Their growth is known %s after the start of this replica.", count(len(f.queues), "queue"), lasting(f.limits.QueueWindow))
	}
	for s, queue := range f.queues {
		now, half, before := len(queue), f.queuesHalfway[s], f.queuesBefore[s]
		if now < leastGrowth {
			continue
		}
		if limit := f.policy(s).QueueLimit; limit > 0 && now*10 >= limit*9 {
			v.add(Warning, "The queue of %s has %s, and refuses new ones at %d. %s", s, count(now, "request"), limit, heldBy(f, s)).
				ofScope(s).next("Show the holder. If it works well, raise the capacity or queue_limit.", explain(s))
		} else if f.queuesBefore != nil && before < half && half < now && now-before >= leastGrowth {
			v.add(Warning, "The queue of %s grew from %d to %s within %s. %s", s, before, count(now, "request"), lasting(f.limits.QueueWindow), heldBy(f, s)).
				ofScope(s).next("Show the holder. If it works well, raise the capacity or use --mode latest.", explain(s))
		}
	}
	return v
}

func lookedAtQueues(f *facts) string {
	return fmt.Sprintf("Looked at %s in %s.", count(len(f.Waiters), "request"), count(len(f.queues), "queue"))
}

// heldBy is a sentence about the holders of a scope.
func heldBy(f *facts, s scope.Scope) string {
	leases := f.held[s]
	if len(leases) == 0 {
		return "Nobody holds the scope."
	}
	var longest time.Duration
	for _, l := range leases {
		longest = max(longest, f.Now.Sub(l.AcquiredAt))
	}
	return fmt.Sprintf("It is held by %s, for %s.", holders(leases), lasting(longest))
}
