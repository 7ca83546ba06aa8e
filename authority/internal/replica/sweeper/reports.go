package sweeper

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// CollectReports asks the nodes of this replica, after a data loss, which of their
// effects have no outcome, and opens the scopes that no node has left anything in. Each call
// takes the next page of the closed scopes.
func (c *Maintenance) CollectReports(ctx context.Context) error {
	closed, _, err := c.reported.nextPage(ctx)
	if err != nil {
		return err
	}
	closed = slices.DeleteFunc(closed, func(r lease.Record) bool { return !r.Forgotten })
	loss := c.cfg.Engine.DataLoss()
	first := earliestDataLoss(closed, loss)
	if first.IsZero() && len(closed) == 0 {
		return nil
	}
	all, err := c.core.Reporters(ctx, first)
	if err != nil {
		return err
	}
	if err := c.addLostNodes(ctx, all, loss); err != nil {
		return err
	}
	targets := c.listNodesToQuery(all, slices.Concat(closed, coordinator.UnseenScopes(all, loss)))
	asked := c.cfg.Engine.StoreNow()
	reports, _ := c.cfg.Connections.Inspect(ctx, targets, connections.Question{Effects: true, Left: true, Limit: input.MaxEffects})
	for _, r := range reports {
		if err := c.storeNodeReport(ctx, r, asked); err != nil {
			c.cfg.Log.Warn("store what a node has left", zap.String("node", r.Node), zap.Error(err))
		}
	}
	return errors.Join(c.narrowDataLoss(ctx, loss), c.reopenSettled(ctx, closed, first), c.vacateScopesOfOtherSites(ctx, closed))
}

// addLostNodes gives a row to each node that is known only by a session that a replica has merged. An operator
// can then see that node, and remove it if it is gone.
func (c *Maintenance) addLostNodes(ctx context.Context, all []coordinator.Reporter, loss *lease.DataLoss) error {
	if !loss.IsOpen() {
		return nil
	}
	for _, w := range all {
		isMerged := w.End == lease.SessionReplaced && w.EndedAt.Equal(loss.At)
		if !isMerged || !w.HasNoRow {
			continue
		}
		_, err := c.cfg.Store.SeeNode(ctx, store.Visit{Node: w.Node, Tenants: w.Tenants})
		if err != nil {
			return fmt.Errorf("store node %s again: %w", w.Node, err)
		}
	}
	return nil
}

// earliestDataLoss returns when the first of these scopes was closed by a data loss, or the unseen ones.
func earliestDataLoss(closed []lease.Record, last *lease.DataLoss) time.Time {
	if len(closed) == 0 {
		return store.EarliestOpenLoss(last, time.Time{})
	}
	first := slices.MinFunc(closed, func(a, b lease.Record) int { return a.ForgottenAt.Compare(b.ForgottenAt) }).ForgottenAt
	if first.IsZero() { // Data 0.1: it has stored no time
		return first
	}
	return store.EarliestOpenLoss(last, first)
}

// tenantDataLoss stands for the scopes that wait for the same nodes. One data loss closes many scopes.
type tenantDataLoss struct {
	tenant string
	at     time.Time
}

func dataLossOf(r lease.Record) tenantDataLoss {
	return tenantDataLoss{r.Scope.Tenant(), r.ForgottenAt}
}

// listNodesToQuery lists the nodes of this replica that must still report on one of the scopes.
func (c *Maintenance) listNodesToQuery(all []coordinator.Reporter, closed []lease.Record) []connections.Node {
	var out []connections.Node
	seen := map[string]bool{}
	last := lastClosedByTenant(closed)
	for _, tenant := range slices.Sorted(maps.Keys(last)) {
		for _, w := range coordinator.AwaitedReporters(all, last[tenant], c.core.LongestLostLease()) {
			who := connections.Node{Name: w.Node, Tenants: w.Tenants}
			if !seen[w.ID] && w.End == lease.SessionOpen && c.cfg.Connections.Connected(who) {
				out = append(out, who)
			}
			seen[w.ID] = true
		}
	}
	return out
}

// lastClosedByTenant keeps, of each tenant, the scope that was closed last: a node that has reported on it has
// reported on the others.
func lastClosedByTenant(closed []lease.Record) map[string]lease.Record {
	out := map[string]lease.Record{}
	for _, r := range closed {
		if have, ok := out[r.Scope.Tenant()]; !ok || have.ForgottenAt.Before(r.ForgottenAt) {
			out[r.Scope.Tenant()] = r
		}
	}
	return out
}

// storeNodeReport stores what one node has left. Only a complete report is final, and none during a
// expiry pause: a holder that the store has lost may still act.
func (c *Maintenance) storeNodeReport(ctx context.Context, r connections.Report, asked time.Time) error {
	left := map[string][]effect.Effect{}
	for _, e := range r.Effects {
		if access.NodeOf(r.Tenants, e.Scope.Tenant()) {
			left[e.Lease] = append(left[e.Lease], e)
		}
	}
	var errs []error
	mayReclaim := c.cfg.Engine.History().MayReclaim
	for _, id := range slices.Sorted(maps.Keys(left)) {
		errs = append(errs, c.restoreLostLease(ctx, r.Node, left[id], mayReclaim))
	}
	if err := errors.Join(errs...); err != nil || !r.Complete || mayReclaim || c.cfg.Engine.History().Pause > 0 {
		return err
	}
	return c.cfg.Store.NodeReported(ctx, r.Node, r.Tenants, asked)
}

// restoreLostLease stores the lease of these effects, unless the store has it.
func (c *Maintenance) restoreLostLease(ctx context.Context, node string, left []effect.Effect, mayReclaim bool) error {
	if err := input.CheckEffects(left); err != nil {
		return err
	}
	isUnknown := func(e effect.Effect) bool { return e.State == effect.Unknown }
	if mayReclaim && !slices.ContainsFunc(left, isUnknown) {
		return nil // they are in flight, and a tombstone would end their job
	}
	of := left[0]
	if err := input.CheckULID("lease", of.Lease); err != nil {
		return err
	}
	stored, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: of.Scope, FromID: of.Lease, Search: of.Lease, Ended: true})
	if err != nil {
		return err
	}
	// A lease that was stored for its interruption alone must get its effects before the report counts.
	isKnown := func(l lease.Lease) bool { return l.ID == of.Lease && !l.IsOnlyInterrupted() }
	if slices.ContainsFunc(stored, isKnown) {
		return nil // its node accounts for it
	}
	a, _, err := c.core.Do(ctx, decide.Command{Action: decide.RestoreLease(of.Scope, lease.LostLease{Node: node, Lease: of.Lease, Epoch: of.Epoch, Left: left})})
	if err == nil && a.Code != lease.AlreadyEnded {
		c.cfg.Log.Warn("a node has effects without an outcome under a lease that the store had lost", zap.Stringer("scope", of.Scope),
			zap.String("node", node), zap.Stringer("epoch", of.Epoch), zap.Int("effects", len(left)), zap.String("state", string(a.Code)))
	}
	return err
}

// reopenSettled opens the scopes that nothing keeps closed any more. One whose job was interrupted stays blocked for
// that alone.
func (c *Maintenance) reopenSettled(ctx context.Context, closed []lease.Record, since time.Time) error {
	if len(closed) == 0 || c.cfg.Engine.DataLoss().IsManual() {
		return nil
	}
	all, err := c.core.Reporters(ctx, since)
	if err != nil {
		return err
	}
	left, err := c.cfg.Store.Unsettled(ctx, scope.Scope{}, coordinator.MaxRows)
	if err != nil {
		return fmt.Errorf("list unsettled leases: %w", err)
	}
	owed := make(map[scope.Scope]bool, len(left))
	isInterrupted := map[scope.Scope]bool{}
	for _, l := range left {
		if l.IsOnlyInterrupted() {
			isInterrupted[l.Scope] = true
		} else {
			owed[l.Scope] = true
		}
	}
	var settled []decide.Command
	complete := map[tenantDataLoss]bool{}
	for _, r := range closed {
		of := dataLossOf(r)
		if c.cfg.Engine.DataLoss().Awaits(of.tenant) { // the next transaction would close it again
			continue
		}
		if _, known := complete[of]; !known {
			complete[of] = coordinator.AllReported(all, r, c.core.LongestLostLease())
		}
		reported := complete[of] || r.Epoch == 0
		if r.State == lease.Blocked && reported && !owed[r.Scope] {
			settled = append(settled, decide.Command{Action: decide.ReopenAfterDataLoss(r)})
		}
	}
	return c.reopenAndServe(ctx, settled, func(s scope.Scope) {
		if isInterrupted[s] {
			c.cfg.Log.Info("the nodes have reported, and a job was interrupted: the scope waits for reopen_after, or for a check", zap.Stringer("scope", s))
			return
		}
		c.cfg.Log.Info("scope reopened: no node has left anything in it", zap.Stringer("scope", s))
	})
}
