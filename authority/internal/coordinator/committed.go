package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// HandleCommit notifies the nodes of what a transaction did, and logs its defects. The engine calls it
// after each commit.
func (c *Core) HandleCommit(commands []decide.Command, out decide.Outcome) {
	for i, r := range out.Results {
		if r.Defect != nil {
			c.metrics.defects.Inc()
			c.cfg.Log.Error("consistency check refused a change",
				zap.String("verb", string(commands[i].Action.Verb)), zap.Stringer("scope", commands[i].Action.Scope), zap.Error(r.Defect))
		}
	}
	c.cfg.Quotas.Committed(out.Ended, out.Served)
	c.refusals.Note(out.Refused)
	c.auditLog.ExtendSoon()
	c.cfg.NotifyMoved(out.Moved)
	if len(out.EndedKeys) > 0 {
		c.cfg.NotifyKeysEnded(out.EndedKeys)
	}
}

// RecordEvents counts and logs the events of a transaction. The engine calls it after each commit.
func (c *Core) RecordEvents(ev decide.Events) {
	c.metrics.countEvents(ev)
	c.recordKeeps(ev)
	for _, q := range ev.Queued {
		c.logWait(q)
	}
	for _, p := range ev.Passed {
		sc := p.Waiter.ScopeRequests[0].Scope
		c.cfg.Log.Info("request passed a waiting set", zap.Stringer("scope", sc), zap.String("request", p.Waiter.ID), zap.Stringer("for", p.Waiter.Holder),
			zap.String("set", p.Set.ID), zap.Time("pass_until", p.Set.PassUntil(sc)))
	}
	for _, l := range ev.Ended {
		c.cfg.Log.Info("lease ended", zap.Stringer("scope", l.Scope), zap.String("node", l.Node),
			zap.Stringer("epoch", l.Epoch), zap.String("state", string(l.EndReason)))
	}
	for _, r := range ev.Closed {
		level := zap.WarnLevel
		if slices.Contains(ev.ResetDue, r.Scope) {
			level = zap.InfoLevel
		}
		c.cfg.Log.Log(level, "scope closed", zap.Stringer("scope", r.Scope), zap.String("state", string(r.State)), zap.String("reason", r.Reason), zap.Int("waiting", r.Queued))
	}
	for _, r := range ev.Reopened {
		c.wakers.forgetWakeup(r.Scope)
		c.cfg.Log.Info("scope reopened", zap.Stringer("scope", r.Scope), zap.Stringer("epoch", r.Epoch))
	}
	for _, w := range ev.Served {
		c.cfg.Log.Info("request left the queue", zap.Stringer("scope", w.ScopeRequests[0].Scope), zap.String("node", w.Node), zap.String("request", w.ID),
			zap.String("state", string(w.State)), zap.String("reason", string(w.Reason)), zap.Duration("waited", timeInQueue(w)))
	}
	for _, r := range ev.Lost {
		c.cfg.Log.Warn("the outcome of an execution is unknown: an operator must resolve it", zap.Stringer("key", r.Name), zap.String("node", r.Node), zap.String("attempt", r.Attempt))
	}
}

// logWait names the holder that a request waits for, or says why it waits without one.
func (c *Core) logWait(q decide.Queued) {
	w := q.Waiter
	fields := []zap.Field{zap.Stringer("scope", w.ScopeRequests[0].Scope), zap.String("node", w.Node), zap.String("request", w.ID), zap.Stringer("for", w.Holder)}
	h := q.Holder
	if h != nil {
		fields = append(fields, zap.Stringer("held_scope", h.Scope), zap.Stringer("held_by", h.Holder), zap.String("held_on", h.Node))
	}
	if h == nil || w.Parked != "" {
		fields = append(fields, zap.String("detail", q.Answer.Detail))
	}
	c.cfg.Log.Info("request waits", fields...)
}

// CountStaleEffect counts an effect that was not confirmed, because its lease is outdated.
func (c *Core) CountStaleEffect(s scope.Scope) {
	c.metrics.stale.WithLabelValues(string(s.Kind()), "effect-not-confirmed").Inc()
}

// timeInQueue is how long a request was in the queues.
func timeInQueue(w waitqueue.Waiter) time.Duration { return max(w.EndedAt.Sub(w.EnqueuedAt), 0) }

// interestTTL is the time after which a node is no longer woken. Reconcilers and cleaners
// ask for work more often than that.
const interestTTL = 10 * time.Minute

// cleanerTTL is the time after which a node that has stopped asking no longer counts as having a reset hook.
// A sidecar with one asks every five seconds.
const cleanerTTL = time.Minute

// wakeRegistry records which connected nodes handle blocked scopes, and what they were woken for.
// Each replica has its own: nothing depends on a wake-up.
type wakeRegistry struct {
	mu       sync.Mutex
	interest map[wakeKey]interest
	// The blocked scopes of the last walk over all closed ones, and of the walk in progress.
	notified, stillBlocked map[scope.ID]bool
}

// wakeKey is a node, and the purpose for which it asks for blocked scopes.
type wakeKey struct {
	node    string
	tenants string        // of the node, with commas
	purpose lease.Purpose // reconcile or clean
}

func (e wakeKey) toNode() connections.Node {
	return connections.Node{Name: e.node, Tenants: strings.Split(e.tenants, ",")}
}

type interest struct {
	wants   func(scope.Scope) bool
	askedAt boottime.Instant
}

// RegisterInterest records that a node handles the blocked scopes that wants accepts, so that Wake
// notifies it of new ones. These are the scopes that its request has listed too.
func (c *Core) RegisterInterest(n connections.Node, purpose lease.Purpose, wants func(scope.Scope) bool) {
	w := &c.wakers
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.interest == nil {
		w.interest = map[wakeKey]interest{}
	}
	w.interest[wakeKey{n.Name, strings.Join(n.Tenants, ","), purpose}] = interest{wants: wants, askedAt: c.cfg.Clock.Boot()}
}

// Cleaners lists the nodes that have a reset hook for a scope and have asked
// this replica lately.
func (c *Core) Cleaners(s scope.Scope) []string {
	w := &c.wakers
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []string
	for e, i := range w.interest {
		hasAskedLately := c.cfg.Clock.Boot().Before(i.askedAt.Add(cleanerTTL))
		if e.purpose == lease.Clean && hasAskedLately && i.wants(s) {
			out = append(out, e.node)
		}
	}
	slices.Sort(out)
	return out
}

// collectWakeups lists, by node, the newly blocked scopes that it handles.
func (w *wakeRegistry) collectWakeups(closed []lease.Record, last bool, now boottime.Instant) map[wakeKey][]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stillBlocked == nil {
		w.stillBlocked = make(map[scope.ID]bool, len(closed))
	}
	out := map[wakeKey][]string{}
	for _, r := range closed {
		if r.State != lease.Blocked {
			continue
		}
		id := r.Scope.ID()
		w.stillBlocked[id] = true
		if w.notified[id] {
			continue
		}
		for e, i := range w.interest {
			if now.Before(i.askedAt.Add(interestTTL)) && i.wants(r.Scope) {
				who := wakeKey{node: e.node, tenants: e.tenants}
				out[who] = append(out[who], r.Scope.String())
			}
		}
	}
	if last {
		w.notified, w.stillBlocked = w.stillBlocked, nil
	}
	return out
}

// forgetWakeup lets the next walk wake the nodes for a scope that has opened, if it is blocked again by then.
func (w *wakeRegistry) forgetWakeup(s scope.Scope) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.notified, s.ID())
	delete(w.stillBlocked, s.ID())
}

// Wake wakes the nodes that handle those closed scopes that have become blocked since the
// last walk. closed is one page of a walk over all closed scopes, and last says that it ends the walk.
func (c *Core) Wake(closed []lease.Record, last bool) {
	due := c.wakers.collectWakeups(closed, last, c.cfg.Clock.Boot())
	byNode := func(a, b wakeKey) int { return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.tenants, b.tenants)) }
	for _, e := range slices.SortedFunc(maps.Keys(due), byNode) {
		scopes := due[e]
		c.cfg.Log.Info("waking a reconciler", zap.String("node", e.node), zap.Strings("scopes", scopes))
		c.cfg.Connections.Wake(e.toNode(), scopes)
	}
}
