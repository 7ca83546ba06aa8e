package coordinator

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// recallDelegations recalls those of the scopes that match a pattern. It also locks the scopes whose holder
// may get one, so that a release in flight is either recalled or sees what was committed before this call.
func (c *Core) recallDelegations(ctx context.Context, pattern, why string) (anyHeld bool, _ error) {
	held, err := c.listLeasesIfDelegating(ctx, pattern, lease.Holder{})
	var commands []decide.Command
	for _, l := range held {
		if !l.IsRecalled() && (l.IsDelegation() || c.cfg.Policies.Find(l.Scope).Policy.AllowsDelegation(l.Scope)) {
			commands = append(commands, decide.Command{Action: decide.Recall(l.Scope, why)})
		}
	}
	for _, r := range c.cfg.Engine.DoAll(ctx, commands) {
		if r.Err != nil {
			return true, fmt.Errorf("recall the delegations of %s: %w", pattern, r.Err)
		}
	}
	return len(held) > 0, err
}

// RecallAndWait recalls the delegations of a pattern, and blocks for up to lease.RecallTimeout. It returns
// those that have not ended by then.
func (c *Core) RecallAndWait(ctx context.Context, pattern, why string) ([]lease.Lease, error) {
	if anyHeld, err := c.recallDelegations(ctx, pattern, why); err != nil || !anyHeld {
		return nil, err
	}
	for waited := time.Duration(0); ; {
		left, err := c.listDelegations(ctx, pattern)
		if err != nil || len(left) == 0 || waited >= lease.RecallTimeout {
			return left, err
		}
		pause := min(waited+10*time.Millisecond, lease.RecallTimeout-waited)
		c.cfg.Sleep(pause)
		waited += pause
	}
}

// RecallAfterReload recalls every delegation. It blocks for at most recheckTimeout.
func (c *Core) RecallAfterReload(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	if _, err := c.recallDelegations(ctx, "*", "the configuration was reloaded"); err != nil {
		c.cfg.Log.Error("delegations were not recalled: the new configuration applies to them within a minute", zap.Error(err))
	}
}

// RecallForHandovers recalls the delegations for which a handover waits.
func (c *Core) RecallForHandovers(ctx context.Context) error {
	domains := c.cfg.Engine.Domains().Map()
	if !domains.HandsOver() {
		return nil
	}
	all, err := c.listDelegations(ctx, "*")
	var due []scope.Scope
	for _, d := range all {
		if !d.IsRecalled() && domains.Of(d.Scope.String()).Handover.To != "" {
			due = append(due, d.Scope)
		}
	}
	c.SettleAll(ctx, due)
	return err
}

func (c *Core) listDelegations(ctx context.Context, pattern string) ([]lease.Lease, error) {
	return c.listLeasesIfDelegating(ctx, pattern, lease.Holder{Kind: lease.HolderDelegation})
}

// listLeasesIfDelegating reads nothing for an authority that does not use delegation.
func (c *Core) listLeasesIfDelegating(ctx context.Context, pattern string, holder lease.Holder) ([]lease.Lease, error) {
	if !c.cfg.Policies.HasDelegated() {
		return nil, nil
	}
	held, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scopes: store.Selection{}.And(pattern), Holder: holder})
	if err != nil {
		return nil, fmt.Errorf("list the delegations of %s: %w", pattern, err)
	}
	return held, nil
}
