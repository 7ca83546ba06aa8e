package operator

import (
	"context"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/lease"
)

// EndRecovery lets the scopes that wait for an operator since the loss of the store open as after any data
// loss: by the reports of nodes, or by a reset hook. It changes nothing if none waits, so it can be retried.
func (c *Coordinator) EndRecovery(ctx context.Context, p access.Person, r Reopening) error {
	if err := checkAdminOfTenants(p, nil); err != nil {
		return err
	}
	if len(r.Scopes) > 0 || len(r.Without) > 0 {
		return &input.Error{Field: "end_recovery", Value: "true", Problem: "concerns all scopes, so scopes and without_nodes must be empty"}
	}
	seen := strings.TrimSpace(r.Seen)
	if err := input.CheckText("seen", seen, input.MaxReason); err != nil {
		return err
	}
	loss := c.cfg.Engine.DataLoss()
	if !loss.IsManual() {
		return nil
	}
	if err := c.cfg.Engine.EndManualRecovery(ctx, *loss); err != nil {
		return err
	}
	c.cfg.Log.Warn("decided by an operator", zap.String("action", "end-recovery"), zap.String("actor", p.Principal()), zap.String("reason", seen))
	if err := c.cfg.Store.Record(ctx, lease.Audit{Actor: p.Principal(), Action: "recovery-ended", Reason: seen}); err != nil {
		return fmt.Errorf("the recovery has ended, but its line is missing from the audit log: %w", err)
	}
	return nil
}
