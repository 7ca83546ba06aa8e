package nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

func (e Ending) checkDelegation() error {
	if e.Delegation.Uses == 0 {
		return nil
	}
	return input.CheckULID("delegation", e.Delegation.LeaseID)
}

// mayDelegate applies the checks of an acquire that the rules do not know, because no use will pass them.
func (c *Coordinator) mayDelegate(caller Caller, session string, s scope.Scope) bool {
	return c.cfg.Policies.HasDelegated() && c.core.CheckMayAcquire(caller.Node, s) == nil &&
		c.core.CheckScopeListed(s, func(string) bool { return false }) == nil && c.cfg.Quotas.AllowsDelegation(caller.Node, session, s.Tenant())
}

func (c *Coordinator) countDelegation(a lease.Answer, replayed bool, _ error) {
	if !replayed {
		c.cfg.Quotas.CountLeases(a.More...)
	}
}

// Convert makes the running use of the delegation r an ordinary lease. It is idempotent, so no response is stored.
func (c *Coordinator) Convert(ctx context.Context, caller Caller, r Ref, u lease.Use) (lease.Answer, bool, error) {
	if err := checkUse(caller, u); err != nil {
		return coordinator.Refuse(lease.InvalidRequest, err.Error())
	}
	a, replayed, err := c.core.Do(ctx, decide.Command{Action: decide.Convert(r.toLeaseRef(), u)})
	if err == nil && a.Code == lease.Claimed {
		c.cfg.Quotas.CountLeases(*a.Lease)
	}
	return a, replayed, err
}

// PlanReport prepares the audit lines for uses that have ended. Their delegations may have ended too, so
// the lines are the word of the node. An invalid use is logged instead: it must not hold up the others.
func (c *Coordinator) PlanReport(caller Caller, r Request, uses []lease.Use) Plan {
	if len(uses) > lease.MaxReportedUses {
		return errorPlan(&input.Error{Field: "uses", Value: fmt.Sprint(len(uses)), Problem: fmt.Sprintf("must be at most %d", lease.MaxReportedUses)})
	}
	lines, ids := make([]lease.Audit, 0, len(uses)), make([]string, len(uses))
	for i, u := range uses {
		ids[i] = u.Lease
		if err := c.checkReportedUse(caller, u); err != nil {
			c.cfg.Log.Warn("the use of a delegation is not recorded", zap.String("node", caller.Node), zap.Stringer("scope", u.Scope), zap.Stringer("epoch", u.Epoch), zap.Error(err))
			continue
		}
		began := ulid.MustParse(u.Lease).Timestamp().UTC()
		lines = append(lines, lease.Audit{
			Actor:  "node " + caller.Node,
			Action: auditaction.DelegationUsed,
			Scope:  u.Scope.String(),
			Lease:  u.Lease,
			Node:   caller.Node,
			Epoch:  u.Epoch,
			Reason: fmt.Sprintf("by %s at %s for %s", u.Holder, began.Format(time.RFC3339Nano), u.Held.Truncate(time.Millisecond)),
		})
	}
	id, err := c.core.IdentifyCommand(caller.principal(), r.CommandID, coordinator.Digest("report-uses", []any{r.Session, ids}))
	if err != nil {
		return resultPlan(coordinator.RefuseCommand(err))
	}
	return Plan{command: new(id.WithAction(decide.ReportUses(lines)))}
}

var errNotDelegating = errors.New("no rule of this replica has the key delegate")

func (c *Coordinator) checkReportedUse(caller Caller, u lease.Use) error {
	if !c.cfg.Policies.HasDelegated() {
		return errNotDelegating
	}
	return cmp.Or(checkUse(caller, u), c.core.CheckMayAcquire(caller.Node, u.Scope))
}

func checkUse(caller Caller, u lease.Use) error {
	return cmp.Or(access.NodeMay(caller.Node, caller.Tenants, u.Scope),
		input.CheckULID("lease", u.Lease), input.CheckHolder(u.Holder), input.CheckOrigin(u.Origin), input.CheckOptionalName("lineage", u.Lineage))
}
