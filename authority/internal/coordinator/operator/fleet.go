package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// NodeDecision is an operator's decision about a node.
type NodeDecision struct {
	Node    string
	Tenants []string // of the node; needed when several tenants have one of that name
	Reason  string
}

// RevokeNode refuses a node from now on. Its session is ended, so that no
// replica renews it; its leases drain until the time that its process trusts
// has passed. It is notified at once, so that it stops by itself; each replica
// closes its connections with its next sweep, whether or not it has heard.
func (c *Coordinator) RevokeNode(ctx context.Context, p access.Person, d NodeDecision) (coordinator.Parting, error) {
	n, err := c.checkNodeDecision(ctx, p, &d)
	if errors.Is(err, coordinator.ErrNotFound) && checkAdminOfTenants(p, nil) == nil && len(d.Tenants) == 0 {
		n, err = store.Node{Name: d.Node}, nil // any node that comes with that name
	}
	if err != nil {
		return coordinator.Parting{}, err
	}
	return c.setStateAndEndSession(ctx, p, n, store.NodeRevoked, d.Reason)
}

// RestoreNode lets a revoked node connect again with the certificate that it has.
// A node that was removed needs a new certificate, also if it was revoked since.
func (c *Coordinator) RestoreNode(ctx context.Context, p access.Person, d NodeDecision) error {
	n, err := c.checkNodeDecision(ctx, p, &d)
	if err != nil {
		return err
	}
	_, err = c.setNodeState(ctx, p, n, store.NodeAdmitted, d.Reason)
	return err
}

// RemoveNode refuses the certificates that a node has. Its name is free for a
// new enrolment. A node that is alive must be revoked, or stopped, first.
func (c *Coordinator) RemoveNode(ctx context.Context, p access.Person, d NodeDecision) (coordinator.Parting, error) {
	n, err := c.checkNodeDecision(ctx, p, &d)
	if err != nil {
		return coordinator.Parting{}, err
	}
	if n.State == store.NodeAdmitted {
		alive, err := c.hasLiveSession(ctx, n)
		if err != nil {
			return coordinator.Parting{}, err
		}
		if alive {
			return coordinator.Parting{}, &input.Error{Field: "node", Value: n.Name, Problem: "has a live session; stop its sidecar or revoke the node first"}
		}
	}
	return c.setStateAndEndSession(ctx, p, n, store.NodeRemoved, d.Reason)
}

// checkNodeDecision checks rights and input, and finds the node. A node with a tenant that is not
// the user's looks like an unknown one.
func (c *Coordinator) checkNodeDecision(ctx context.Context, p access.Person, d *NodeDecision) (store.Node, error) {
	if err := checkAdminOfAnyTenant(p); err != nil {
		return store.Node{}, err
	}
	if err := input.CheckNode(d.Node); err != nil {
		return store.Node{}, err
	}
	d.Reason = strings.TrimSpace(d.Reason)
	if err := input.CheckText("reason", d.Reason, input.MaxReason); err != nil {
		return store.Node{}, err
	}
	named, err := c.cfg.Store.Named(ctx, d.Node)
	if err != nil {
		return store.Node{}, err
	}
	return selectNamedNode(p, named, *d)
}

// selectNamedNode finds the node that a user means among those of its name. Users decide
// only about a node all of whose tenants they administer.
func selectNamedNode(p access.Person, named []store.Node, d NodeDecision) (store.Node, error) {
	var meant []store.Node
	var whose []string
	for _, n := range named {
		all := checkAdminOfTenants(p, n.Tenants) == nil
		if all && n.Of(d.Tenants) {
			return n, nil
		}
		if all && !slices.ContainsFunc(d.Tenants, func(t string) bool { return !slices.Contains(n.Tenants, t) }) {
			meant, whose = append(meant, n), append(whose, strings.Join(n.Tenants, ", "))
		}
	}
	switch len(meant) {
	case 0:
		return store.Node{}, nodeNotFoundError(p, named, d.Node)
	case 1:
		return meant[0], nil
	}
	return store.Node{}, &input.Error{
		Field: "node", Value: d.Node, Problem: "is the name of several nodes, of the tenants " + strings.Join(whose, "; ") + ": say which with tenant",
	}
}

// nodeNotFoundError names the missing role to a user who reads in all tenants of such a node. To
// anybody else the node does not exist.
func nodeNotFoundError(p access.Person, named []store.Node, name string) error {
	reads := p.TenantsWith(access.Read)
	foreign := func(t string) bool { return !slices.Contains(reads, t) && !slices.Contains(reads, access.AllTenants) }
	for _, n := range named {
		if err := checkAdminOfTenants(p, n.Tenants); err != nil && len(n.Tenants) > 0 && !slices.ContainsFunc(n.Tenants, foreign) {
			return fmt.Errorf("node %s: %w", name, err)
		}
	}
	return fmt.Errorf("node %s: %w: it has never connected, or you cannot see all of its tenants", name, coordinator.ErrNotFound)
}

func (c *Coordinator) setStateAndEndSession(ctx context.Context, p access.Person, n store.Node, to store.NodeState, reason string) (coordinator.Parting, error) {
	n, err := c.setNodeState(ctx, p, n, to, reason)
	if err != nil {
		return coordinator.Parting{}, err
	}
	return c.core.EndSession(ctx, lease.RevokeRequest{Node: n.Name, Tenants: n.Tenants, Actor: p.Principal(), Reason: reason})
}

// setNodeState stores a decision. If the node's state has changed since it was read, as it does
// when the node first connects, it retries: the last decision wins. The engine also gets a decision
// that changes nothing, so that it keeps the stored one.
func (c *Coordinator) setNodeState(ctx context.Context, p access.Person, n store.Node, to store.NodeState, reason string) (store.Node, error) {
	const attempts = 3
	for tried := 1; ; tried++ {
		change := store.NodeChange{Name: n.Name, Tenants: n.Tenants, From: n.State, To: to, By: p.Principal(), Reason: reason}
		err := c.cfg.Engine.ChangeNode(ctx, change)
		if err == nil && n.State != to {
			c.cfg.Log.Warn("node "+string(to), zap.String("node", n.Name), zap.Strings("tenants", n.Tenants), zap.String("actor", change.By), zap.String("reason", reason))
		}
		if err == nil {
			return n, nil
		}
		if !errors.Is(err, store.ErrConflict) || tried == attempts {
			return n, fmt.Errorf("change node: %w", err)
		}
		named, err := c.cfg.Store.Named(ctx, n.Name)
		if err != nil {
			return n, fmt.Errorf("change node: %w", err)
		}
		if n, err = selectNamedNode(p, named, NodeDecision{Node: n.Name, Tenants: n.Tenants}); err != nil {
			return n, err
		}
	}
}

func (c *Coordinator) hasLiveSession(ctx context.Context, n store.Node) (bool, error) {
	sessions, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return false, err
	}
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	return slices.ContainsFunc(sessions, func(s lease.Session) bool {
		return s.Node == n.Name && lease.SameNode(n.Tenants, s.Tenants) && f.Alive(s)
	}), nil
}
