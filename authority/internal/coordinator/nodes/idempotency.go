package nodes

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

// BeginKey asks for a node whether it may execute a request.
func (c *Coordinator) BeginKey(ctx context.Context, caller Caller, r idempotency.BeginRequest) (idempotency.Answer, error) {
	if err := cmp.Or(input.CheckULID("attempt", r.Attempt), input.CheckOptionalName("lineage", r.Lineage)); err != nil {
		return idempotency.Answer{}, err
	}
	return c.runKeyAction(ctx, caller, r.Name, decide.BeginKey(c.core.KeyPolicy(r.Name), r))
}

// CompleteKey reports how an attempt of a node ended.
func (c *Coordinator) CompleteKey(ctx context.Context, caller Caller, r idempotency.CompleteRequest) (idempotency.Answer, error) {
	return c.runKeyAction(ctx, caller, r.Name, decide.CompleteKey(c.core.KeyPolicy(r.Name), r))
}

// InspectKey returns the state of a request to a node.
func (c *Coordinator) InspectKey(ctx context.Context, caller Caller, r idempotency.Caller) (idempotency.Answer, error) {
	return c.runKeyAction(ctx, caller, r.Name, decide.InspectKey(r))
}

// WatchKey is InspectKey. If the request is running, the node also gets a hint when it ends.
func (c *Coordinator) WatchKey(ctx context.Context, caller Caller, r idempotency.Caller) (idempotency.Answer, error) {
	answer, err := c.InspectKey(ctx, caller, r)
	if err != nil || answer.Code != idempotency.Running {
		return answer, err
	}
	c.cfg.Connections.WatchKey(r.Name.ID(), caller.Node, r.Session)
	return c.InspectKey(ctx, caller, r) // it may have ended before the watch began
}

// runKeyAction runs an action of a node within its tenants (I10).
func (c *Coordinator) runKeyAction(ctx context.Context, caller Caller, n idempotency.Name, action decide.Action) (idempotency.Answer, error) {
	if err := n.Check(); err != nil {
		return idempotency.Answer{}, &input.Error{Field: "name", Value: input.Clip(n.String()), Problem: err.Error()}
	}
	if !access.NodeOf(caller.Tenants, n.Tenant) {
		return idempotency.Answer{
			Code:   idempotency.Rejected,
			Reason: ForeignTenant,
			Detail: fmt.Sprintf("node %s may not use tenant %q, only %s", caller.Node, n.Tenant, strings.Join(caller.Tenants, ", ")),
		}, nil
	}
	r, err := c.cfg.Engine.Do(ctx, decide.Command{Action: action})
	return r.Key, err
}
