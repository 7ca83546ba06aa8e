package operator

import (
	"cmp"
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Coordinator carries out the requests of operators. It is safe for concurrent use.
type Coordinator struct {
	core *coordinator.Core
	cfg  coordinator.Config
}

// New returns the Coordinator of the replica of core. It starts nothing.
func New(core *coordinator.Core) *Coordinator {
	return &Coordinator{core: core, cfg: core.Config()}
}

// StoreNow estimates the store's clock, for display.
func (c *Coordinator) StoreNow() time.Time { return c.cfg.Engine.StoreNow() }

// Facts returns the facts for a read at the present time.
func (c *Coordinator) Facts() lease.Facts { return c.core.Facts(c.StoreNow()) }

// AdminCall is the creation of a join token, or a decision about a node, a site or a domain.
type AdminCall struct {
	CommandID string
	Method    string
	Request   []byte           // encoded
	Run       coordinator.Call // checks the rights of the user
}

// RunAdminCall is coordinator.Core.RunOrReplay for an administrator. The digest covers what the
// user administers, so that a user who has lost a tenant cannot fetch its join token again.
func (c *Coordinator) RunAdminCall(ctx context.Context, p access.Operator, call AdminCall) ([]byte, lease.Answer, error) {
	if err := p.May(access.Admin); err != nil {
		return nil, lease.Answer{}, err
	}
	sum := coordinator.Digest("admin-call", []any{call.Method, call.Request, store.Ordered(p.Patterns(access.Admin))})
	cmd, err := c.core.IdentifyCommand(p.Principal(), call.CommandID, sum)
	if err != nil {
		refusal, _, err := coordinator.RefuseCommand(err)
		return nil, refusal, err
	}
	return c.core.RunOrReplay(ctx, cmd, call.Run)
}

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
	Recovery       RecoveryState
}

// Status counts nodes, leases and closed scopes. It loads no lease.
func (c *Coordinator) Status(ctx context.Context, p access.Operator) (Status, error) {
	nodes, err := c.nodesInSession(ctx, p)
	if err != nil {
		return Status{}, err
	}
	h := c.cfg.Engine.History()
	st := Status{
		AuthorityID: c.cfg.Sealer.Authority,
		Incarnation: c.cfg.Incarnation,
		Generation:  h.Generation,
		Store:       c.cfg.StoreKind,
		Software:    c.cfg.Software,
		Pause:       h.Pause,
		Recovery:    c.RecoveryState(p),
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
