package sweeper

import (
	"context"
	"fmt"
	"maps"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// hookCheckInterval is the time until a scope without a hook is checked again, if it has stayed blocked.
const hookCheckInterval = 30 * time.Second

// blockedAt is a blocked scope at one epoch.
type blockedAt struct {
	scope scope.Scope
	epoch epoch.Epoch
}

// openScopesWithoutHook opens the closed scopes that only wait for a reset, if no node has a hook for them.
func (c *Maintenance) openScopesWithoutHook(ctx context.Context, closed []lease.Record) error {
	unchecked := c.selectUncheckedWithoutHook(closed)
	if len(unchecked) == 0 {
		return nil
	}
	waiting, err := c.selectWaitingForReset(ctx, unchecked)
	if err != nil {
		return err
	}
	if err := c.openAndServe(ctx, waiting); err != nil {
		return err
	}
	for _, r := range unchecked {
		if c.lacksResetHook(r.Scope) {
			c.nextHookCheck[blockedAt{r.Scope, r.Epoch}] = c.cfg.Clock.Boot().Add(hookCheckInterval)
		}
	}
	return nil
}

func (c *Maintenance) lacksResetHook(s scope.Scope) bool {
	p := c.cfg.Policies.Find(s).Policy
	return p.OnUncleanEnd == lease.CleanAfter && p.ResetHook == lease.NoResetHook
}

func (c *Maintenance) selectUncheckedWithoutHook(closed []lease.Record) (out []lease.Record) {
	now := c.cfg.Clock.Boot()
	maps.DeleteFunc(c.nextHookCheck, func(_ blockedAt, next boottime.Instant) bool { return !now.Before(next) })
	for _, r := range closed {
		_, isChecked := c.nextHookCheck[blockedAt{r.Scope, r.Epoch}]
		mayOpen := r.State == lease.Blocked && !r.Forgotten
		if mayOpen && !isChecked && c.lacksResetHook(r.Scope) {
			out = append(out, r)
		}
	}
	return out
}

// selectWaitingForReset returns the scopes whose unsettled leases all wait for a reset. It needs one read,
// unless the store has more unsettled leases than that returns.
func (c *Maintenance) selectWaitingForReset(ctx context.Context, blocked []lease.Record) (out []scope.Scope, _ error) {
	all, err := c.cfg.Store.Unsettled(ctx, scope.Scope{}, coordinator.MaxRows)
	if err != nil {
		return nil, fmt.Errorf("list unsettled leases: %w", err)
	}
	byScope := map[scope.Scope][]lease.Lease{}
	for _, l := range all {
		byScope[l.Scope] = append(byScope[l.Scope], l)
	}
	for _, r := range blocked {
		unsettled := byScope[r.Scope]
		if len(unsettled) == 0 && len(all) == coordinator.MaxRows {
			if unsettled, err = c.cfg.Store.Unsettled(ctx, r.Scope, coordinator.MaxRows); err != nil {
				return nil, fmt.Errorf("list unsettled leases of %s: %w", r.Scope, err)
			}
		}
		if lease.WaitsOnlyForReset(unsettled) {
			out = append(out, r.Scope)
		}
	}
	return out, nil
}

// openAndServe reads the hooks again first. Another replica may have closed a scope for a hook that was declared
// after this sweep began.
func (c *Maintenance) openAndServe(ctx context.Context, waiting []scope.Scope) error {
	if len(waiting) == 0 {
		return nil
	}
	if err := c.core.RefreshResetHooks(ctx); err != nil {
		return err
	}
	commands := make([]decide.Command, len(waiting))
	for i, s := range waiting {
		commands[i].Action = decide.OpenWithoutHook(s)
	}
	return c.reopenAndServe(ctx, commands, func(s scope.Scope) {
		c.cfg.Log.Warn("scope reopened without a reset: no node has a hook for it any more", zap.Stringer("scope", s))
	})
}
