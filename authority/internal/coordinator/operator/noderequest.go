package operator

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ExplainNodeRequest is ExplainRequest for the node that made the request. It shows other jobs only on
// scopes that the node may acquire. An unknown id and the id of another node get the same error.
func (c *Coordinator) ExplainNodeRequest(ctx context.Context, node string, tenants []string, id string) (Request, error) {
	r, err := c.ExplainRequest(ctx, access.Person{Name: node, Roles: []access.Role{access.Read}, Tenants: tenants}, id)
	if errors.Is(err, coordinator.ErrNotFound) || err == nil && r.Job.Node != node {
		return Request{}, &input.Error{Field: "id", Value: id, Problem: "node " + node +
			" has no request or lease with this id. Run the command on the machine of the job, or as an operator (--config)"}
	}
	if err != nil {
		return Request{}, err
	}
	mayAcquire := func(s scope.Scope) bool { return c.cfg.NodeGrants.MayAcquire(node, s) == nil }
	r.Picture = r.Picture.Only(mayAcquire)
	if !mayAcquire(r.Scope) {
		r.Queued = 0
	}
	if r.Reason == lease.Deadlock && r.Picture.Hides() {
		r.Detail = "the details can concern " + HiddenScope
	}
	return r, nil
}
