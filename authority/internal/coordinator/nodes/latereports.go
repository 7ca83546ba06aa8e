package nodes

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// auditLateReports writes a line for each unknown outcome that a lost runner reports after its scope has reopened.
// Such an outcome blocks nothing, so only the audit log tells of it. Call it before the effects are stored.
func (c *Coordinator) auditLateReports(ctx context.Context, caller Caller, effects []effect.Effect) error {
	byLease := map[string][]effect.Effect{}
	for _, e := range effects {
		if e.State == effect.Unknown && c.cfg.Policies.Find(e.Scope).Policy.ReopenCovers == lease.CoversInterruptions {
			byLease[e.Lease] = append(byLease[e.Lease], e)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byLease)) {
		if err := c.auditLateReport(ctx, caller, id, byLease[id]); err != nil {
			return fmt.Errorf("audit a late report on lease %s: %w", id, err)
		}
	}
	return nil
}

func (c *Coordinator) auditLateReport(ctx context.Context, caller Caller, id string, unknown []effect.Effect) error {
	l, err := c.cfg.Store.Lease(ctx, id)
	if err != nil || l == nil {
		return err
	}
	isOwn := l.Node == caller.Node && access.NodeOf(caller.Tenants, l.Scope.Tenant())
	isLate := l.IsOfLostRunner() && !l.Unsettled
	if !isOwn || !isLate {
		return nil
	}
	stored, err := c.cfg.Store.EffectsUnder(ctx, *l, input.MaxEffects)
	if err != nil {
		return err
	}
	for _, e := range unknown {
		isSame := func(known lease.Evidence) bool { return known.Effect.ID == e.ID }
		if slices.ContainsFunc(stored, isSame) { // the reopening has resolved it, or the node repeats its report
			continue
		}
		err := c.cfg.Store.Record(ctx, lease.Audit{
			Actor:  "node " + l.Node,
			Action: auditaction.ReportedLate,
			Scope:  l.Scope.String(),
			Lease:  l.ID,
			Node:   l.Node,
			Epoch:  l.Epoch,
			Reason: "the scope has reopened without this report: " + e.DescribeUnknown(),
		})
		if err != nil {
			return err
		}
	}
	return nil
}
