package quota

import (
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// excess is a request that may pass a quota. Only its response shows whether it did. Most do not, so
// until then it counts only against the other requests of its operation.
type excess struct {
	entry
	operation operationID
	subjects  []subject
}

// operationID names an operation with all its parts, within the first tenant of a request.
type operationID struct{ tenant, root string }

// offerExcess sets how deep a refused request must be nested to pass its quotas. No request passes a
// rate, because time alone ends that refusal.
func (l *Limiter) offerExcess(t *Ticket, r Request, e entry, subjects []subject, now time.Duration) {
	root, _, _ := strings.Cut(r.Waiter.Lineage, "/")
	x := excess{entry: e, operation: operationID{e.tenants[0], root}, subjects: subjects}
	depth, undecided := 1, l.undecided[x.operation]
	for _, s := range subjects {
		if l.buckets.timeUntilToken(s.bucket, s.rule, now) > 0 {
			return
		}
		stored, pending := l.ledger.totals[s.account], l.pending[s.account]
		depth = max(depth, depthNeeded(stored.leases+pending.leases+undecided+s.leases, s.rule.MaxLeases))
		if r.Waits {
			depth = max(depth, depthNeeded(stored.waiting+pending.waiting+undecided+1, s.rule.MaxWaiting))
		}
	}
	l.undecided[x.operation] += len(e.tenants)
	t.Depth = depth
	t.waiter = r.Waiter
	t.beyond = &x
}

// depthNeeded returns how often a count needs its quota again, beyond the first time.
func depthNeeded(count int, quota *int) int {
	if quota == nil {
		return 0
	}
	return (count - 1) / max(*quota, 1)
}

// settleExcess makes a ticket whose request has passed its quota an ordinary one.
func (l *Limiter) settleExcess(t *Ticket, a lease.Answer, replayed bool) {
	x := t.beyond
	l.undecided[x.operation] -= len(x.tenants)
	if l.undecided[x.operation] == 0 {
		delete(l.undecided, x.operation)
	}
	if t.pending != nil || replayed || (a.Code != lease.Acquired && a.Code != lease.Queued) {
		return
	}
	t.pending = &x.entry
	for _, s := range x.subjects {
		l.buckets.takeToken(s.bucket, s.rule, l.clock.Mono())
	}
}
