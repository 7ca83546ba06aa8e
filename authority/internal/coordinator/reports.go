package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/fold"
	"github.com/forgeyard/concurrency/authority/internal/roster"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// reporter is a node that may have held what the store has forgotten.
type reporter struct {
	lease.Session
	reportedAt time.Time // when it said last which of its effects have no outcome
}

// silentFor is how long a node can have been away when the stored history ended, and still be
// waited for. Sidecars remember their leases for as long.
const silentFor = 7 * 24 * time.Hour

// reported reports whether the node has said what it left in the scope. Only what it says when
// nothing runs any more under a lease that the store has lost is final.
func (w reporter) reported(r lease.Record, longest time.Duration) bool {
	return access.NodeOf(w.Tenants, r.Scope.Tenant()) && !w.reportedAt.IsZero() && !w.reportedAt.Before(r.ForgottenAt.Add(longest))
}

// awaited lists the nodes that must still report what they left in the scope. A restored
// history can have ended long before the cut was noticed: its last session shows when.
func awaited(all []reporter, r lease.Record, longest time.Duration) []reporter {
	var last time.Time
	for _, w := range all {
		if !w.ExpiresAt.After(r.ForgottenAt) && w.ExpiresAt.After(last) {
			last = w.ExpiresAt
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(w reporter) bool {
		there := w.End == lease.SessionOpen || (!r.ForgottenAt.IsZero() && !w.EndedAt.Before(r.ForgottenAt))
		there = there && !w.ExpiresAt.Before(last.Add(-silentFor))
		return !r.Forgotten || !access.NodeOf(w.Tenants, r.Scope.Tenant()) || !there || w.reported(r, longest)
	})
}

// allReported reports whether no report on the scope is missing. Without any report, nobody has
// said that nothing was left.
func allReported(all []reporter, r lease.Record, longest time.Duration) bool {
	some := slices.ContainsFunc(all, func(w reporter) bool { return w.reported(r, longest) })
	return some && len(awaited(all, r, longest)) == 0
}

// reporters are the nodes that had a session when the history was cut, or had one since. One
// that a person has removed is not waited for.
func (c *Coordinator) reporters(ctx context.Context, since time.Time) ([]reporter, error) {
	sessions, err := c.cfg.Store.SessionsSince(ctx, since)
	if err != nil {
		return nil, fmt.Errorf("list sessions: %w", err)
	}
	known, err := c.cfg.Store.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	of := standings(known)
	out := make([]reporter, 0, len(sessions))
	for _, s := range sessions {
		if n := of[store.NodeKey(s.Node, s.Tenants)]; n.State != store.NodeRemoved {
			out = append(out, reporter{Session: s, reportedAt: n.ReportedAt})
		}
	}
	return out, nil
}

// longest is how long a lease can run that the store has lost.
func (c *Coordinator) longest() time.Duration { return c.cfg.Engine.History().Longest }

// silent names the nodes that must still report what they left in a scope.
func (c *Coordinator) silent(ctx context.Context, r lease.Record) ([]string, error) {
	if !r.Forgotten {
		return nil, nil
	}
	all, err := c.reporters(ctx, r.ForgottenAt)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, w := range awaited(all, r, c.longest()) {
		out = append(out, w.Node)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// CollectReports asks the nodes of this replica, after a cut of the history, which of their
// effects have no outcome, and opens the scopes that no node has left anything in.
func (c *Coordinator) CollectReports(ctx context.Context) error {
	closed, err := c.cfg.Store.Closed(ctx, maxLeases)
	if err != nil {
		return fmt.Errorf("list closed scopes: %w", err)
	}
	closed = slices.DeleteFunc(closed, func(r lease.Record) bool { return !r.Forgotten })
	if len(closed) == 0 {
		return nil
	}
	first := slices.MinFunc(closed, func(a, b lease.Record) int { return a.ForgottenAt.Compare(b.ForgottenAt) }).ForgottenAt
	all, err := c.reporters(ctx, first)
	if err != nil {
		return err
	}
	ask := c.toAsk(all, closed)
	asked := c.cfg.Engine.StoreNow()
	reports, _ := c.cfg.Roster.Inspect(ctx, ask, roster.Question{Effects: true, Left: true, Limit: maxEffects})
	for _, r := range reports {
		if err := c.takeReport(ctx, r, asked); err != nil {
			c.cfg.Log.Warn("store what a node has left", zap.String("node", r.Node), zap.Error(err))
		}
	}
	return c.reopenSettled(ctx, closed, first)
}

// toAsk lists the nodes of this replica that must still report on one of the scopes.
func (c *Coordinator) toAsk(all []reporter, closed []lease.Record) []roster.Node {
	var out []roster.Node
	seen := map[string]bool{}
	for _, r := range byTenant(closed) {
		for _, w := range awaited(all, r, c.longest()) {
			who := roster.Node{Name: w.Node, Tenants: w.Tenants}
			if !seen[w.ID] && w.End == lease.SessionOpen && c.cfg.Roster.Connected(who) {
				out = append(out, who)
			}
			seen[w.ID] = true
		}
	}
	return out
}

// byTenant keeps, of each tenant, the scope that was closed last: a node that has reported on it has
// reported on the others.
func byTenant(closed []lease.Record) map[string]lease.Record {
	out := map[string]lease.Record{}
	for _, r := range closed {
		if have, ok := out[r.Scope.Tenant()]; !ok || have.ForgottenAt.Before(r.ForgottenAt) {
			out[r.Scope.Tenant()] = r
		}
	}
	return out
}

// takeReport stores what one node has left. Only a complete report is final, and none during a
// time pause: a holder that the store has forgotten may still act.
func (c *Coordinator) takeReport(ctx context.Context, r roster.Report, asked time.Time) error {
	left := map[string][]effect.Effect{}
	for _, e := range r.Effects {
		if access.NodeOf(r.Tenants, e.Scope.Tenant()) {
			left[e.Lease] = append(left[e.Lease], e)
		}
	}
	var errs []error
	for _, effects := range left {
		errs = append(errs, c.restoreLease(ctx, r.Node, effects))
	}
	if err := errors.Join(errs...); err != nil || !r.Complete || c.cfg.Engine.History().Pause > 0 {
		return err
	}
	return c.cfg.Store.NodeReported(ctx, r.Node, r.Tenants, asked)
}

// restoreLease writes down the lease of these effects, unless the store has it.
func (c *Coordinator) restoreLease(ctx context.Context, node string, left []effect.Effect) error {
	if err := checkEffects(left); err != nil {
		return err
	}
	of := left[0]
	if err := checkULID("lease", of.Lease); err != nil {
		return err
	}
	stored, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: of.Scope, Ended: true})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(stored, func(l lease.Lease) bool { return l.ID == of.Lease }) {
		return nil // its node accounts for it
	}
	a, _, err := c.do(ctx, fold.Command{Action: fold.RestoreLease(of.Scope, lease.LostLease{Node: node, Lease: of.Lease, Epoch: of.Epoch, Left: left})})
	if err == nil && a.Code != lease.AlreadyEnded {
		c.cfg.Log.Warn("a node has effects without an outcome under a lease that the store had lost", zap.Stringer("scope", of.Scope),
			zap.String("node", node), zap.Stringer("epoch", of.Epoch), zap.Int("effects", len(left)), zap.String("state", string(a.Code)))
	}
	return err
}

// reopenSettled opens the scopes that nothing keeps closed any more.
func (c *Coordinator) reopenSettled(ctx context.Context, closed []lease.Record, since time.Time) error {
	all, err := c.reporters(ctx, since)
	if err != nil {
		return err
	}
	left, err := c.cfg.Store.Unsettled(ctx, scope.Scope{}, maxLeases)
	if err != nil {
		return fmt.Errorf("list unsettled leases: %w", err)
	}
	owed := make(map[scope.Scope]bool, len(left))
	for _, l := range left {
		owed[l.Scope] = true
	}
	var group errgroup.Group
	group.SetLimit(sweepParallel)
	type cut struct {
		tenant string
		at     time.Time
	}
	complete := map[cut]bool{} // one cut closes many scopes
	for _, r := range closed {
		of := cut{r.Scope.Tenant(), r.ForgottenAt}
		if _, known := complete[of]; !known {
			complete[of] = allReported(all, r, c.longest())
		}
		if r.State == lease.Blocked && complete[of] && !owed[r.Scope] {
			group.Go(func() error { return c.reopen(ctx, r) })
		}
	}
	return group.Wait()
}

func (c *Coordinator) reopen(ctx context.Context, r lease.Record) error {
	a, _, err := c.do(ctx, fold.Command{Action: fold.ReopenAfterCut(r)})
	if err != nil {
		return fmt.Errorf("reopen %s: %w", r.Scope, err)
	}
	if a.Code == lease.Done {
		c.cfg.Log.Info("scope reopened: no node has left anything in it", zap.Stringer("scope", r.Scope))
		c.settle(ctx, r.Scope) // the next waiter is served
	}
	return nil
}
