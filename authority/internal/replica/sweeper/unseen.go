package sweeper

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
)

// narrowDataLoss stores which tenants still have awaited nodes. The others stay free of the data loss,
// whatever becomes of their nodes later. It waits for the end of the pause, during which a node can
// connect that only the lost part of the history knew, and for an operator if the data loss needs one.
func (c *Maintenance) narrowDataLoss(ctx context.Context, loss *lease.DataLoss) error {
	if !loss.IsOpen() || loss.IsManual() || c.cfg.Engine.History().MayLackLeases {
		return nil
	}
	awaited, err := c.core.AwaitedNodes(ctx, loss)
	if err != nil {
		return err
	}
	var tenants []string
	for _, w := range awaited {
		tenants = append(tenants, w.Tenants...)
	}
	tenants = slices.Compact(tenants)
	next := *loss
	if now := c.cfg.Engine.StoreNow(); now.Before(cmp.Or(loss.ReportsFrom, loss.At)) { // the clock was set back
		next.ReportsFrom = now.Truncate(time.Microsecond)
	}
	isSameList := !loss.AllTenants && slices.Equal(tenants, loss.Tenants)
	if isSameList && next.ReportsFrom.Equal(loss.ReportsFrom) {
		return nil
	}
	if err := c.cfg.Engine.NarrowDataLoss(ctx, next, tenants); err != nil {
		return err
	}
	c.cfg.Log.Info("nodes have reported after the data loss", zap.Strings("tenants_with_missing_reports", tenants))
	return nil
}

// vacateScopesOfOtherSites opens those of the closed scopes that have waited for reports, although another
// site owns them. No operator can reconcile them here.
func (c *Maintenance) vacateScopesOfOtherSites(ctx context.Context, closed []lease.Record) error {
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	var commands []decide.Command
	for _, r := range closed {
		if r.State == lease.Blocked && f.CheckOwnedHere(r.Scope) != nil && !f.DataLoss.Awaits(r.Scope.Tenant()) {
			commands = append(commands, decide.Command{Action: decide.Vacate(r.Scope)})
		}
	}
	if len(commands) == 0 {
		return nil
	}
	for _, reply := range c.cfg.Engine.DoAll(ctx, commands) {
		if reply.Err != nil {
			return fmt.Errorf("open a scope of another site: %w", reply.Err)
		}
	}
	return nil
}
