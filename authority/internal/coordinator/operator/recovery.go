package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

// RecoveryState says what the last data loss still keeps closed, beside the scopes whose records say so.
type RecoveryState struct {
	ClosesIdleScopes bool // each scope whose policy is not free counts as closed, unless it was reopened since
	NeedsOperator    bool // and none of them opens by itself
}

// RecoveryState returns that state for the tenants of which a user reads anything.
func (c *Coordinator) RecoveryState(p access.Operator) RecoveryState {
	loss := c.cfg.Engine.DataLoss()
	if !loss.IsOpen() {
		return RecoveryState{}
	}
	readsTenant := func(tenant string) bool { return p.MayOnPart(access.Read, access.WholeTenant(tenant)) }
	return RecoveryState{
		ClosesIdleScopes: loss.AllTenants || slices.ContainsFunc(loss.Tenants, readsTenant),
		NeedsOperator:    loss.IsManual(),
	}
}

// listIdleClosed lists the used scopes of a selection that a data loss closes at their next use. one is the
// only scope of the selection, or zero. For a pattern it reads every scope that matches.
func (c *Coordinator) listIdleClosed(ctx context.Context, of store.Selection, one scope.Scope) ([]lease.Record, error) {
	var stored []lease.Record
	var err error
	switch loss := c.cfg.Engine.DataLoss(); {
	case loss != nil && !one.IsZero():
		stored, err = c.cfg.Store.RecordsOf(ctx, []scope.Scope{one})
	case loss.IsOpen():
		stored, _, err = c.cfg.Store.FindScopes(ctx, of, "", noLimit)
	}
	if err != nil {
		return nil, fmt.Errorf("list the idle scopes: %w", err)
	}
	wasNeverGranted := func(r lease.Record) bool { return r.Epoch == 0 }
	return c.core.SelectIdleClosed(slices.DeleteFunc(stored, wasNeverGranted)), nil
}

// RecoveryEnd says what the end of a recovery opens, beside every idle scope. The lists are sorted by name.
type RecoveryEnd struct {
	IsNeeded    bool     // false: no recovery waits for an operator, and the lists are empty
	Unchanged   string   // without IsNeeded: says so, and who has ended the last recovery
	Opening     []string // scopes that open when the nodes have reported
	Resetting   []string // scopes that open after their reset
	Staying     []string // scopes with a holder, an unclean end or a quarantine
	SilentNodes []string // whose reports are missing
}

// PreviewRecoveryEnd returns what EndRecovery would open now, and needs the same rights.
func (c *Coordinator) PreviewRecoveryEnd(ctx context.Context, p access.Operator) (RecoveryEnd, error) {
	if err := checkAdminOfTenants(p, nil); err != nil {
		return RecoveryEnd{}, err
	}
	loss := c.cfg.Engine.DataLoss()
	if !loss.IsManual() {
		line, err := c.core.FindEarlierDecision(ctx, "", coordinator.HasAction(auditaction.RecoveryEnded))
		const text = "no recovery waits for an operator, so nothing was changed"
		return RecoveryEnd{Unchanged: coordinator.AppendDecision(text, line, "ended the last one")}, err
	}
	closed, err := c.cfg.Store.Closed(ctx, noLimit)
	if err != nil {
		return RecoveryEnd{}, fmt.Errorf("list the closed scopes: %w", err)
	}
	slices.SortFunc(closed, func(a, b lease.Record) int { return strings.Compare(a.Scope.String(), b.Scope.String()) })
	closures, err := c.Closures(ctx, closed)
	if err != nil {
		return RecoveryEnd{}, err
	}
	awaited, err := c.core.AwaitedNodes(ctx, loss)
	if err != nil {
		return RecoveryEnd{}, err
	}
	end := RecoveryEnd{IsNeeded: true}
	for _, closure := range closures {
		end.addScope(closure)
	}
	for _, w := range awaited {
		end.SilentNodes = append(end.SilentNodes, w.Node)
	}
	slices.Sort(end.SilentNodes)
	end.SilentNodes = slices.Compact(end.SilentNodes)
	return end, nil
}

func (e *RecoveryEnd) addScope(c Closure) {
	name := c.Record.Scope.String()
	hasNothingLeft := len(c.Unsettled) == 0 && c.Present.ID == ""
	isReset := c.Cause == CauseReset || c.Cause == CauseResetting
	needsNoReset := c.Cause == CauseDataLoss || (isReset && c.Record.Epoch == 0)
	switch {
	case hasNothingLeft && needsNoReset:
		e.Opening = append(e.Opening, name)
	case isReset:
		e.Resetting = append(e.Resetting, name)
	default:
		e.Staying = append(e.Staying, name)
	}
}

// EndRecovery lets the scopes that wait for an operator since a restore open as after a failover:
// by the reports of nodes, or by a reset hook. It changes nothing if none waits, so it can be retried.
func (c *Coordinator) EndRecovery(ctx context.Context, p access.Operator, r Reopening) error {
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
	if err := c.cfg.Store.Record(ctx, lease.Audit{Actor: p.Principal(), Action: auditaction.RecoveryEnded, Reason: seen}); err != nil {
		return fmt.Errorf("the recovery has ended, but its line is missing from the audit log: %w", err)
	}
	return nil
}
