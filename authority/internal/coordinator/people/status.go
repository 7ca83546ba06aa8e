package people

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Status is the state of the authority in a few numbers, within the tenants of
// the caller.
type Status struct {
	AuthorityID    string
	Incarnation    string
	Generation     epoch.Generation
	Store          string
	Software       string
	NodesConnected int
	SessionsAlive  int
	LeasesLive     int
	LeasesDraining int
	ScopesBlocked  int
	Pause          time.Duration // what is left of the time pause for the longest session
}

// Status counts.
func (c *Coordinator) Status(ctx context.Context, p access.Person) (Status, error) {
	nodes, err := c.Nodes(ctx, p)
	if err != nil {
		return Status{}, err
	}
	leases, err := c.leases(ctx, p, scope.Scope{}, LeaseQuery{Limit: coordinator.MaxRows})
	if err != nil {
		return Status{}, err
	}
	h := c.cfg.Engine.History()
	st := Status{
		AuthorityID: c.cfg.Sealer.Authority, Incarnation: c.cfg.Incarnation, Generation: h.Generation,
		Store: c.cfg.StoreKind, Software: c.cfg.Software, Pause: h.Pause,
	}
	for _, n := range nodes {
		if n.Connected {
			st.NodesConnected++
		}
		if n.Alive {
			st.SessionsAlive++
		}
	}
	for _, l := range leases {
		switch l.State {
		case lease.Live, lease.Granted:
			st.LeasesLive++
		case lease.Draining:
			st.LeasesDraining++
		case lease.Ended:
		}
	}
	closed, err := c.cfg.Store.Closed(ctx, coordinator.MaxRows)
	for _, r := range closed {
		if p.Sees(r.Scope.Tenant()) {
			st.ScopesBlocked++
		}
	}
	return st, err
}
