package people

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/roster"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Fleet lists the nodes: those with a session, and those that came before or
// that were decided about.
func (c *Coordinator) Fleet(ctx context.Context, p access.Person) ([]NodeRow, error) {
	rows, err := c.Nodes(ctx, p)
	if err != nil {
		return nil, err
	}
	known, err := c.cfg.Store.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	listed := make(map[string]bool, len(rows))
	for _, r := range rows {
		listed[store.NodeKey(r.Name, r.Session.Tenants)] = true
	}
	for _, n := range known {
		if listed[store.NodeKey(n.Name, n.Tenants)] {
			continue
		}
		tenants := slices.DeleteFunc(slices.Clone(n.Tenants), func(t string) bool { return !p.Sees(t) })
		if len(tenants) > 0 || p.Sees(access.AllTenants) {
			rows = append(rows, NodeRow{Name: n.Name, Standing: n, Tenants: tenants})
		}
	}
	slices.SortFunc(rows, func(a, b NodeRow) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.Tenants, b.Tenants))
	})
	return rows, nil
}

// NodeRow is a node with its session, as people see it.
type NodeRow struct {
	Name      string
	Standing  store.Node    // what is known of it beside its sessions
	Session   lease.Session // empty: it has none
	Tenants   []string      // those the caller may see
	Connected bool          // to this replica, or, as far as this one knows, to Via
	Via       string        // the replica
	Alive     bool
	ExpiresIn time.Duration
	Leases    int
	Version   lease.SetVersion
}

// who is the node, to the roster.
func (n NodeRow) who() roster.Node { return roster.Node{Name: n.Name, Tenants: n.Session.Tenants} }

// Nodes lists the sessions that have not ended.
func (c *Coordinator) Nodes(ctx context.Context, p access.Person) ([]NodeRow, error) {
	if err := mayRead(p); err != nil {
		return nil, err
	}
	all, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return nil, err
	}
	held, err := c.heldBySession(ctx, p)
	if err != nil {
		return nil, err
	}
	known, err := c.cfg.Store.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	of := coordinator.Standings(known)
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	var rows []NodeRow
	for _, s := range all {
		tenants := slices.DeleteFunc(slices.Clone(s.Tenants), func(t string) bool { return !p.Sees(t) })
		if s.End != lease.SessionOpen || len(tenants) == 0 {
			continue
		}
		row := NodeRow{
			Name: s.Node, Standing: of[store.NodeKey(s.Node, s.Tenants)], Session: s, Tenants: tenants,
			Alive: f.Alive(s), ExpiresIn: f.Remaining(s), Leases: held[s.ID], Version: s.Version(f.Generation),
		}
		row.Connected, row.Via = c.connected(row)
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b NodeRow) int { return strings.Compare(a.Session.Node, b.Session.Node) })
	return rows, nil
}

// connected says to which replica a node is connected. Of its own connections a
// replica knows; of another's it knows where the node came last, and that it
// has renewed since.
func (c *Coordinator) connected(n NodeRow) (connected bool, via string) {
	switch {
	case c.cfg.Roster.Connected(n.who()):
		return true, c.cfg.Replica
	case n.Alive && n.Standing.Via != "" && n.Standing.Via != c.cfg.Replica:
		return true, n.Standing.Via
	}
	return false, ""
}

func (c *Coordinator) heldBySession(ctx context.Context, p access.Person) (map[string]int, error) {
	leases, err := c.leases(ctx, p, scope.Scope{}, LeaseQuery{Limit: coordinator.MaxRows})
	if err != nil {
		return nil, err
	}
	held := map[string]int{}
	for _, l := range leases {
		held[l.Session]++
	}
	return held, nil
}

// addReplicaNames is the names of nodes, with the replica to ask for those that are connected to
// another one.
func (c *Coordinator) addReplicaNames(nodes []roster.Node, rows []NodeRow) []string {
	var out []string
	for _, n := range nodes {
		name := n.Name
		for _, r := range rows {
			if r.Name == n.Name && lease.SameNode(r.Session.Tenants, n.Tenants) && r.Connected && r.Via != c.cfg.Replica {
				name += " (ask replica " + r.Via + ")"
			}
		}
		out = append(out, name)
	}
	return out
}
