package memory

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// queuePart is one part of the queue of a scope.
type queuePart struct {
	scope scope.Scope
	kind  store.QueueSection
}

func queuePartsOf(w *waitqueue.Waiter) []queuePart {
	if !isWaiting(w) {
		return nil
	}
	return mapSlice(w.ScopeRequests, func(a waitqueue.ScopeRequest) queuePart { return queuePart{a.Scope, store.SectionOf(*w, a.Scope)} })
}

func requestsScope(w *waitqueue.Waiter, sc scope.Scope) bool {
	return slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return a.Scope == sc })
}

// putWaiter does not change a request that has left its queues.
func (r *records) putWaiter(w waitqueue.Waiter) {
	if stored := r.waiters.rows[w.ID]; stored == nil || isWaiting(stored) {
		r.waiters.put(w)
	}
}

// queueHeads returns the part of a queue that the batch wants, in order.
func (l *loader) queueHeads(sc scope.Scope) []*waitqueue.Waiter {
	if l.scopeRecord(sc).Queued == 0 {
		return nil
	}
	at := func(p store.QueueSection) []*waitqueue.Waiter { return l.waitingAt.of[queuePart{sc, p}] }
	out := slices.Concat(firstN(at(store.SectionNext), store.Heads), firstN(at(store.SectionParked), store.Heads))
	if slices.Contains(l.batch.Whole, sc) {
		out = slices.Concat(at(store.SectionNext), at(store.SectionParked), at(store.SectionAside))
	}
	slices.SortFunc(out, compareWaiterKeys)
	return out
}

// overdueWaiters returns the waiters of the batch's scopes whose wait or session had expired when the
// transaction began.
func (l *loader) overdueWaiters() []*waitqueue.Waiter {
	if !l.batch.Overdue {
		return nil
	}
	h := dueClock{now: l.began, maxTTL: l.store.opts.MaxTTL}
	return firstN(filterRows(l.waiting.rows, func(w *waitqueue.Waiter) bool {
		return l.isWaiterDue(h, w) && slices.ContainsFunc(l.batch.Scopes, func(sc scope.Scope) bool { return requestsScope(w, sc) })
	}), store.OverdueLimit)
}

func (l *loader) loadQueues() {
	overdue := l.overdueWaiters()
	for i, sc := range l.batch.Scopes {
		if _, twice := l.out.Queues[l.ids[i]]; twice {
			continue
		}
		for _, w := range l.queueHeads(sc) {
			l.out.Stand(l.ids[i], cloneWaiter(*w), false)
		}
		for _, w := range overdue {
			if _, locked := l.out.Sessions[w.Session]; locked && requestsScope(w, sc) {
				l.out.Stand(l.ids[i], cloneWaiter(*w), true)
			}
		}
	}
	forEach(l.waiters.cloneRows(l.waiters.lookup(l.batch.Waiters)), l.out.Know)
	if l.batch.Rings || slices.ContainsFunc(l.batch.Lineages, l.holdsAnyLease) {
		l.out.Ring, l.out.LineageLeases = l.deadlockCandidates(l.batch.Lineages)
	}
}

func (r *records) holdsAnyLease(lineage string) bool { return len(r.heldOfLineage.of[lineage]) > 0 }

// deadlockCandidates returns the waiters that could be part of a deadlock cycle, and the leases of
// the operations that wait or are named.
func (r *records) deadlockCandidates(named []string) ([]waitqueue.Waiter, []lease.Lease) {
	var waiters []*waitqueue.Waiter
	var lineageLeases []*lease.Lease
	add := func(lineage string) { lineageLeases = append(lineageLeases, r.heldOfLineage.of[lineage]...) }
	forEach(named, add)
	for _, w := range r.waiting.rows {
		before := len(lineageLeases)
		forEach(lease.Wholes(w.Lineage), add)
		if len(lineageLeases) > before || w.AsksForSeveral() {
			waiters = append(waiters, w)
		}
	}
	return r.waiters.cloneRows(waiters), r.leases.cloneRows(r.leases.sortDistinct(lineageLeases))
}

func (s *Store) Ring(ctx context.Context) ([]waitqueue.Waiter, []lease.Lease, error) {
	var lineageLeases []lease.Lease
	waiters, err := s.runRead(ctx, "Ring", func(db *Database) (waiters []waitqueue.Waiter) {
		waiters, lineageLeases = db.deadlockCandidates(nil)
		return waiters
	})
	return waiters, lineageLeases, err
}

func (s *Store) Ahead(ctx context.Context, sc scope.Scope, before waitqueue.Key, most, limit int) (int, []waitqueue.Waiter, error) {
	var n int
	nearest, err := s.runRead(ctx, "Ahead", func(db *Database) []waitqueue.Waiter {
		next := db.waitingAt.of[queuePart{sc, store.SectionNext}]
		n, _ = slices.BinarySearchFunc(next, before, func(w *waitqueue.Waiter, k waitqueue.Key) int { return w.Key().Compare(k) })
		return db.waiters.cloneRows(reversed(next[max(n-limit, 0):n]))
	})
	return min(n, most), nearest, err
}

// Rouse implements store.Store. It locks as every transaction does.
func (s *Store) Rouse(ctx context.Context) error {
	return s.runWrite(ctx, "Rouse", func(c *call) error {
		var queued []scope.Scope
		for p := range c.waitingAt.of {
			queued = append(queued, p.scope)
		}
		if err := c.lockScopes(mapSlice(queued, scope.Scope.ID)); err != nil {
			return err
		}
		for _, sc := range queued {
			rec := c.scopeRecord(sc)
			rec.DueAt = store.AtOnce()
			c.scopes.put(rec)
		}
		return nil
	})
}
