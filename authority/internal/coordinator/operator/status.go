package operator

import (
	"cmp"
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Status is the state of the authority in a few numbers, within the scopes that
// the caller reads.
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
	Pause          time.Duration // what is left of the expiry pause for the longest session
}

// Status counts nodes, leases and closed scopes. It loads no lease.
func (c *Coordinator) Status(ctx context.Context, p access.Person) (Status, error) {
	nodes, err := c.nodesInSession(ctx, p)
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
	reads := Readable(p)
	held, errHeld := c.cfg.Store.CountLeases(ctx, store.LeaseFilter{Scopes: reads})
	draining, errDraining := c.cfg.Store.CountLeases(ctx, store.LeaseFilter{Scopes: reads, State: lease.Draining})
	st.LeasesLive, st.LeasesDraining = max(held-draining, 0), draining
	st.ScopesBlocked, err = c.cfg.Store.CountClosed(ctx, reads)
	return st, cmp.Or(errHeld, errDraining, err)
}
