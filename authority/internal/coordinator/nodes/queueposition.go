package nodes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// shownAhead is how many of the requests that go first are named.
const shownAhead = 3

// Waiting returns the queue position of a request of the node's session (FC-85).
func (c *Coordinator) Waiting(ctx context.Context, caller Caller, session, request string) (coordinator.QueuedRequest, error) {
	if err := input.CheckULID("request", request); err != nil {
		return coordinator.QueuedRequest{}, err
	}
	found, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{IDs: []string{request}, Ended: true, Limit: 1})
	if err != nil {
		return coordinator.QueuedRequest{}, err
	}
	if len(found) == 0 || found[0].Session != session || found[0].Node != caller.Node {
		return coordinator.QueuedRequest{}, fmt.Errorf("request %s: %w", request, coordinator.ErrNotFound)
	}
	return c.findQueuePosition(ctx, c.parkIfDomainBarred(ctx, c.core.ExplainWait(found[0])))
}

// parkIfDomainBarred shows a request as parked while its domain grants nothing. That is not stored, because a
// sidecar gives up a request that its set lists as parked. If a scope has moved to another site, it
// has the queue served, which rejects the request: no release may come that would do so.
func (c *Coordinator) parkIfDomainBarred(ctx context.Context, w waitqueue.Waiter) waitqueue.Waiter {
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	for _, a := range w.ScopeRequests {
		barred := f.CheckSiteMayGrant(a.Scope.String(), w.Request(a).Finishing || w.Purpose != lease.Work)
		if barred == nil || w.State != waitqueue.Waiting || w.AsksForDevices() && barred.Reason == lease.OtherSite { // its devices can be here
			continue
		}
		if barred.Reason == lease.OtherSite {
			c.core.SettleLater(ctx, w.Scopes())
			return w
		}
		w = w.Park(a.Scope, barred.Detail)
		w.ParkedFor = barred.Reason
	}
	return w
}

// IdentifyBlocks returns an id for the block that has parked each waiter, by the id of the waiter. A job that
// runs a check asks for another one when that id changes. A block that cannot be read has no id, so that
// it does not keep a set from its sidecar.
func (c *Coordinator) IdentifyBlocks(ctx context.Context, waiters ...waitqueue.Waiter) map[string]string {
	byScope := map[scope.Scope]string{}
	byWaiter := map[string]string{}
	for _, w := range waiters {
		if !lease.Reasons()[w.ParkedFor].MayAllowCheck {
			continue
		}
		if byScope[w.ParkedBy] == "" {
			unsettled, err := c.cfg.Store.Unsettled(ctx, w.ParkedBy, coordinator.MaxRows)
			if err != nil {
				return byWaiter
			}
			byScope[w.ParkedBy] = hashBlock(w.ParkedBy, unsettled)
		}
		byWaiter[w.ID] = byScope[w.ParkedBy]
	}
	return byWaiter
}

// hashBlock covers what can let a check pass that has failed before: the leases that block the scope, and
// whether their nodes have reported. It leaves out the leases of checks, and the epoch that they raise,
// so that a failed check does not cause the next one.
func hashBlock(s scope.Scope, unsettled []lease.Lease) string {
	parts := []string{s.String()}
	for _, l := range unsettled {
		if l.Purpose != lease.Reconcile {
			parts = append(parts, fmt.Sprint(l.ID, " ", l.Accounted))
		}
	}
	slices.Sort(parts)
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return hex.EncodeToString(sum[:8])
}

// findQueuePosition finds the queue that keeps w waiting for longest.
func (c *Coordinator) findQueuePosition(ctx context.Context, w waitqueue.Waiter) (coordinator.QueuedRequest, error) {
	p := coordinator.QueuedRequest{Waiter: w}
	if w.State != waitqueue.Waiting {
		return p, nil
	}
	longest, err := c.findLongestQueue(ctx, w)
	if err != nil {
		return p, err
	}
	ahead, nearest, err := c.cfg.Store.Ahead(ctx, longest, w.Key(), coordinator.MostAhead, shownAhead)
	if err != nil {
		return p, err
	}
	p.Position = ahead + 1
	for _, first := range nearest {
		why := explainServedFirst(first, w)
		if first.IsSet() && !w.IsSet() && !first.LetsPass(longest, c.cfg.Engine.StoreNow()) {
			why += ", for a set; see the policy key pass_for"
		}
		p.Ahead = append(p.Ahead, coordinator.Ahead{Waiter: first, Scope: longest, Why: why})
	}
	c.nameJobForSeveralDevices(&p)
	mayRead, err := c.mayReadHolders(ctx, w, cmp.Or(w.ParkedBy, longest))
	if err != nil || !mayRead {
		p.IsBrief = true
		return p, err
	}
	return p, c.addHolderInfo(ctx, &p)
}

// findLongestQueue returns the scope of w with the most requests before it. It only counts them, because wide sets
// are slow to decode.
func (c *Coordinator) findLongestQueue(ctx context.Context, w waitqueue.Waiter) (scope.Scope, error) {
	longest := w.ScopeRequests[0].Scope
	if !w.IsSet() {
		return longest, nil
	}
	most := 0
	for _, a := range w.ScopeRequests {
		ahead, _, err := c.cfg.Store.Ahead(ctx, a.Scope, w.Key(), coordinator.MostAhead, 0)
		if err != nil {
			return longest, err
		}
		if ahead > most {
			longest = a.Scope
			most = ahead
		}
	}
	return longest, nil
}

const (
	manyRows    = 100
	pausePerRow = 2 * time.Millisecond
)

// mayReadHolders spaces out the polls in one queue that would read many rows. If each of many waiters read
// them all, no connection of the store would be left for the sweeper.
func (c *Coordinator) mayReadHolders(ctx context.Context, w waitqueue.Waiter, queue scope.Scope) (bool, error) {
	if c.holderReads.isPaused(queue, c.cfg.Engine.StoreNow()) {
		return false, nil
	}
	rows := 0
	if w.IsSet() { // its forecast reads the queue of each scope, and the others may be as long as this one
		waiters, err := c.cfg.Store.CountWaiters(ctx, store.WaiterFilter{Scope: queue})
		if err != nil {
			return false, err
		}
		rows = (waiters - 1) * (len(w.ScopeRequests) - 1)
	}
	for _, a := range w.ScopeRequests {
		n, err := c.cfg.Store.CountLeases(ctx, store.LeaseFilter{Scope: a.Scope})
		if err != nil {
			return false, err
		}
		rows += n
	}
	if rows < manyRows {
		return true, nil
	}
	return c.holderReads.tryPause(queue, c.cfg.Engine.StoreNow(), time.Duration(rows)*pausePerRow), nil
}

// scopePauses has the time until which something is paused for a scope.
type scopePauses struct {
	mu    sync.Mutex
	until map[scope.Scope]time.Time
}

func (p *scopePauses) isPaused(sc scope.Scope, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.until[sc].After(now)
}

// tryPause begins a pause. It returns false if the last one is not over.
func (p *scopePauses) tryPause(sc scope.Scope, now time.Time, length time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.until, func(_ scope.Scope, until time.Time) bool { return !until.After(now) })
	if _, isPaused := p.until[sc]; isPaused {
		return false
	}
	if p.until == nil {
		p.until = map[scope.Scope]time.Time{}
	}
	p.until[sc] = now.Add(length)
	return true
}

// nameJobForSeveralDevices tells a request for any device why it may wait beside a free one.
func (c *Coordinator) nameJobForSeveralDevices(p *coordinator.QueuedRequest) {
	if !p.Waiter.AsksForDevices() || p.Waiter.Parked != "" {
		return
	}
	for _, ahead := range p.Ahead {
		if c.core.DeviceRules().MaySetAside(c.core.Inventory(), ahead.Waiter, p.Waiter) {
			p.Waiter.Detail = inventory.NameJobAhead(p.Waiter.Detail, ahead.Waiter)
			return
		}
	}
}

// addHolderInfo sets in p the holder of the first scope that is held, and how long that usually takes.
func (c *Coordinator) addHolderInfo(ctx context.Context, p *coordinator.QueuedRequest) error {
	if p.Waiter.AsksForDevices() { // nobody holds its queue
		return nil
	}
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	for _, a := range p.Waiter.ScopeRequests {
		view, err := c.cfg.Store.Scope(ctx, a.Scope)
		if err != nil {
			return err
		}
		for _, l := range view.Leases {
			if l.Units() > 0 && !l.KeptFor(p.Waiter.Lineage) {
				p.HeldBy = f.Summarize(l, view.Sessions[l.Session])
				if l.IsKeep() { // how long jobs take says nothing about it
					return nil
				}
				p.Usual, err = c.usualDurations.medianHoldTime(ctx, c.cfg.Store, &l, len(view.Leases), f.Now)
				return err
			}
		}
	}
	return nil
}

// explainServedFirst says why one is served before another one that waits.
func explainServedFirst(first, w waitqueue.Waiter) string {
	if first.Continues && !w.Continues {
		return "a scope was kept for its pipeline"
	}
	if first.Finishing && !w.Finishing {
		return "a handover waits for its operation"
	}
	if first.Priority > w.Priority && first.EnqueuedAt.After(w.EnqueuedAt) {
		return fmt.Sprintf("came %s later with priority %d, yours is %d", coordinator.RoundForDisplay(first.EnqueuedAt.Sub(w.EnqueuedAt)), first.Priority, w.Priority)
	}
	if first.EnqueuedAt.After(w.EnqueuedAt) && !first.PlacedAt.IsZero() {
		return "has the position of an earlier request" // no record says whether it was its own, or one that it replaced
	}
	return fmt.Sprintf("came %s earlier", coordinator.RoundForDisplay(w.EnqueuedAt.Sub(first.EnqueuedAt)))
}

const (
	usualCacheTTL   = time.Minute // a known duration outlives its holder for so long
	maxCachedUsuals = 10_000      // scopes; with more, the cache is emptied
)

// usualDurationCache caches the usual durations of scopes that requests wait for. The zero value is empty.
type usualDurationCache struct {
	mu      sync.Mutex
	byScope map[scope.Scope]cachedUsual
}

type cachedUsual struct {
	median   time.Duration // zero: too few leases were released
	lease    string        // of the holder when it was read
	isShared bool
	readAt   time.Time
}

// medianHoldTime returns how long the scope of a holder is usually held, or zero if that is not known. It reads
// a bounded number of leases, and only once for each holder. unended is the number of leases that the
// scope has now.
func (u *usualDurationCache) medianHoldTime(ctx context.Context, s store.Summaries, holder *lease.Lease, unended int, now time.Time) (time.Duration, error) {
	u.mu.Lock()
	known := u.byScope[holder.Scope]
	u.mu.Unlock()
	isFresh := known.median > 0 && now.Sub(known.readAt) < usualCacheTTL
	if known.lease == holder.ID || isFresh && known.isShared == holder.IsShared() {
		return known.median, nil
	}
	latest, err := s.LastLeases(ctx, []scope.Scope{holder.Scope}, unended+2*coordinator.UsualOf)
	if err != nil {
		return 0, err
	}
	median := coordinator.UsualDuration(latest[holder.Scope]).Median
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byScope == nil || len(u.byScope) >= maxCachedUsuals {
		u.byScope = map[scope.Scope]cachedUsual{}
	}
	u.byScope[holder.Scope] = cachedUsual{median: median, lease: holder.ID, isShared: holder.IsShared(), readAt: now}
	return median, nil
}
