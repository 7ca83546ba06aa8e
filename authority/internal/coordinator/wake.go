package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/roster"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// interestLasts is the time after which a node is no longer woken. Reconcilers and cleaners
// ask for work more often than that.
const interestLasts = 10 * time.Minute

// wakers remembers which connected nodes look after blocked scopes, and what
// they were woken for. Each replica has its own: nothing depends on a wake.
type wakers struct {
	mu       sync.Mutex
	interest map[errand]interest
	told     map[scope.ID]bool
}

// errand is what a node asks for blocked scopes for.
type errand struct {
	node    string
	tenants string        // of the node, with commas
	purpose lease.Purpose // reconcile or clean
}

func (e errand) who() roster.Node {
	return roster.Node{Name: e.node, Tenants: strings.Split(e.tenants, ",")}
}

type interest struct {
	wants func(scope.Scope) bool
	until boottime.Instant
}

// interested notes that the caller looks after blocked scopes. What of them is
// its business is what it got as an answer too.
func (c *Coordinator) interested(caller Caller, purpose lease.Purpose, wants func(scope.Scope) bool) {
	w := &c.wakers
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.interest == nil {
		w.interest = map[errand]interest{}
	}
	w.interest[errand{caller.Node, strings.Join(caller.Tenants, ","), purpose}] = interest{wants: wants, until: c.cfg.Clock.Boot().Add(interestLasts)}
}

// cleaners lists the nodes that have a reset hook for a scope and have asked
// this replica lately.
func (c *Coordinator) cleaners(s scope.Scope) []string {
	w := &c.wakers
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []string
	for e, i := range w.interest {
		if e.purpose == lease.Clean && c.cfg.Clock.Boot().Before(i.until) && i.wants(s) {
			out = append(out, e.node)
		}
	}
	slices.Sort(out)
	return out
}

// watchClosed counts the scopes that are closed, and wakes reconcilers for
// those that have become blocked.
func (c *Coordinator) watchClosed(ctx context.Context) error {
	closed, err := c.cfg.Store.Closed(ctx, maxLeases)
	if err != nil {
		return fmt.Errorf("list closed scopes: %w", err)
	}
	count := map[lease.ScopeState]int{}
	for _, r := range closed {
		count[r.State]++
	}
	c.metrics.blocked.Set(float64(count[lease.Blocked]))
	c.metrics.quarantined.Set(float64(count[lease.Quarantined]))
	for e, scopes := range c.wakers.toWake(closed, c.cfg.Clock.Boot()) {
		c.cfg.Log.Info("waking a reconciler", zap.String("node", e.node), zap.Strings("scopes", scopes))
		c.cfg.Roster.Wake(e.who(), scopes)
	}
	return nil
}

// toWake lists, by who asked, the newly blocked scopes that it looks after.
func (w *wakers) toWake(closed []lease.Record, now boottime.Instant) map[errand][]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	still := make(map[scope.ID]bool, len(closed))
	out := map[errand][]string{}
	for _, r := range closed {
		if r.State != lease.Blocked {
			continue
		}
		id := r.Scope.ID()
		still[id] = true
		if w.told[id] {
			continue
		}
		for e, i := range w.interest {
			if now.Before(i.until) && i.wants(r.Scope) {
				who := errand{node: e.node, tenants: e.tenants}
				out[who] = append(out[who], r.Scope.String())
			}
		}
	}
	w.told = still
	return out
}
