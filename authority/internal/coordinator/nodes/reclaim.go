package nodes

import (
	"cmp"
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Reclaim makes a lease live again that drains because of a failover. It is idempotent, so no response is stored.
func (c *Coordinator) Reclaim(ctx context.Context, caller Caller, r Ref) (lease.Answer, bool, error) {
	s, err := input.ParseScope("scope", r.Scope)
	if err != nil {
		return lease.Answer{}, false, err
	}
	if err := access.NodeMay(caller.Node, caller.Tenants, s); err != nil {
		return coordinator.Refuse(ForeignTenant, err.Error())
	}
	return c.core.Do(ctx, decide.Command{Action: decide.Reclaim(s, r.toLeaseRef())})
}

// ReclaimLostGrant stores a lease again whose grant a failover has lost. held is the node's copy of it.
// It is idempotent, so no response is stored.
func (c *Coordinator) ReclaimLostGrant(ctx context.Context, caller Caller, r Request, held lease.Lease, reservation string, seal epoch.Receipt) (lease.Answer, bool, error) {
	forged := c.checkSeal(caller, held.Scope, held.Epoch, seal)
	named := lease.Use{Scope: held.Scope, Lease: held.ID, Holder: held.Holder, Origin: held.Origin, Lineage: held.Lineage}
	if err := cmp.Or(checkUse(caller, named), forged); err != nil {
		return coordinator.Refuse(lease.InvalidRequest, err.Error())
	}
	known, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scope: held.Scope, FromID: held.ID, Search: held.ID, State: lease.Ended, Ended: true, Limit: 1})
	if err != nil {
		return lease.Answer{}, false, fmt.Errorf("look up lease %s: %w", held.ID, err)
	}
	if len(known) > 0 { // a late retry; transactions load no tombstones
		return lease.Answer{Code: lease.Lost, Detail: "the lease has ended"}, false, nil
	}
	held.Session, held.Node = r.Session, caller.Node
	a, replayed, err := c.core.Do(ctx, decide.Command{Action: decide.ReclaimLostGrant(r.Nonce, held, reservation)})
	if err == nil && a.Code == lease.Claimed {
		c.cfg.Quotas.CountLeases(*a.Lease)
	}
	return a, replayed, err
}
