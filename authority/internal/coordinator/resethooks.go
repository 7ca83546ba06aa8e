package coordinator

import (
	"context"

	"github.com/forgeyard/concurrency/shared/scope"
)

// RefreshResetHooks reads which reset hooks the nodes have declared. Call it before the engine starts. Each
// sweep calls it again.
func (c *Core) RefreshResetHooks(ctx context.Context) error { return c.cfg.ResetHooks.Refresh(ctx) }

// ListResetNodes returns the sorted names of the nodes whose reset hooks count for s, connected or not.
// It does not consider the policy of s.
func (c *Core) ListResetNodes(s scope.Scope) []string { return c.cfg.ResetHooks.ListNodes(s) }
