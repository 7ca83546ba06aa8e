package operator

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// NodeQuery selects nodes. Zero fields select all.
type NodeQuery struct {
	Search string       // text in name, tenants, software or replica
	Page   page.Request // all rows unless it names a limit
}

// nodeKey orders the nodes. Twin tells those apart that differ in hidden tenants only.
type nodeKey struct {
	Name, Tenants string
	Twin          int
}

func (k nodeKey) compare(o nodeKey) int {
	return cmp.Or(strings.Compare(k.Name, o.Name), strings.Compare(k.Tenants, o.Tenants), cmp.Compare(k.Twin, o.Twin))
}

// FleetPage returns a page of Fleet.
func (c *Coordinator) FleetPage(ctx context.Context, p access.Person, q NodeQuery) (none page.Of[NodeRow], _ error) {
	if err := cmp.Or(checkReadRole(p), input.CheckOptionalName("q", q.Search)); err != nil {
		return none, err
	}
	rows, err := c.Fleet(ctx, p)
	if err != nil {
		return none, err
	}
	byKey := make(map[nodeKey]NodeRow, len(rows))
	for _, n := range rows {
		key := nodeKey{Name: n.Name, Tenants: strings.Join(n.Tenants, ",")}
		for byKey[key].Name != "" {
			key.Twin++
		}
		if strings.Contains(store.Fold(n.Name+"\n"+key.Tenants+"\n"+n.Standing.Software+"\n"+n.Via), store.Fold(q.Search)) {
			byKey[key] = n
		}
	}
	keys, err := page.Slice(page.Named("nodes", q.Search), q.Page.Within(0, coordinator.MaxRows), slices.Collect(maps.Keys(byKey)),
		func(k nodeKey) nodeKey { return k }, nodeKey.compare)
	return page.Map(keys, func(k nodeKey) NodeRow { return byKey[k] }), err
}

// Fleet lists the nodes by name: those with a session, and those that connected before or
// that were decided about. The node of one job is listed only while it has a session.
func (c *Coordinator) Fleet(ctx context.Context, p access.Person) ([]NodeRow, error) {
	rows, absent, err := c.knownNodes(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := c.addLeaseCounts(ctx, p, rows); err != nil {
		return nil, err
	}
	rows = append(rows, absent...)
	slices.SortStableFunc(rows, func(a, b NodeRow) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.Tenants, b.Tenants))
	})
	return rows, nil
}

// NodeRow is a node with its session, as operators see it.
type NodeRow struct {
	Name      string
	Standing  store.Node    // the node's stored record
	Session   lease.Session // empty: it has none
	Tenants   []string      // those the caller may see
	Connected bool          // to this replica, or, as far as this one knows, to Via
	Via       string        // the replica
	Alive     bool
	ExpiresIn time.Duration
	Leases    int
	Version   lease.SetVersion
}

func (n NodeRow) toConnectionNode() connections.Node {
	return connections.Node{Name: n.Name, Tenants: n.Session.Tenants}
}

// Nodes lists the sessions that have not ended.
func (c *Coordinator) Nodes(ctx context.Context, p access.Person) ([]NodeRow, error) {
	rows, err := c.nodesInSession(ctx, p)
	if err != nil {
		return nil, err
	}
	return rows, c.addLeaseCounts(ctx, p, rows)
}

// nodesInSession is Nodes without the numbers of leases.
func (c *Coordinator) nodesInSession(ctx context.Context, p access.Person) ([]NodeRow, error) {
	rows, _, err := c.knownNodes(ctx, p)
	return rows, err
}

// knownNodes reads the nodes of the tenants in which the user reads a scope: those with a
// session by name, and the others.
func (c *Coordinator) knownNodes(ctx context.Context, p access.Person) (present, absent []NodeRow, _ error) {
	if err := checkReadRole(p); err != nil {
		return nil, nil, err
	}
	sessions, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return nil, nil, err
	}
	known, err := c.cfg.Store.Nodes(ctx)
	if err != nil {
		return nil, nil, err
	}
	f, view := c.core.Facts(c.cfg.Engine.StoreNow()), ViewOf(p)
	for i, n := range known {
		known[i].Reason = view.Text(n.Reason)
	}
	of, inSession := coordinator.NodesByKey(known), make(map[string]bool, len(sessions))
	for _, s := range sessions {
		key, tenants := store.NodeKey(s.Node, s.Tenants), view.Tenants(s.Tenants)
		if inSession[key] = true; len(tenants) > 0 {
			row := NodeRow{Name: s.Node, Standing: of[key], Session: s, Tenants: tenants, Alive: f.Alive(s), ExpiresIn: f.Remaining(s), Version: s.Version(f.Generation)}
			row.Connected, row.Via = c.connectedReplica(row)
			present = append(present, row)
		}
	}
	for _, n := range known {
		if tenants := view.Tenants(n.Tenants); !inSession[store.NodeKey(n.Name, n.Tenants)] && !n.Transient() && (len(tenants) > 0 || view.readsAll()) {
			absent = append(absent, NodeRow{Name: n.Name, Standing: n, Tenants: tenants})
		}
	}
	slices.SortStableFunc(present, func(a, b NodeRow) int { return strings.Compare(a.Name, b.Name) })
	return present, absent, nil
}

// connectedReplica says to which replica a node is connected. Of its own connections a
// replica knows; of another's it knows where the node connected last, and that it
// has renewed since.
func (c *Coordinator) connectedReplica(n NodeRow) (connected bool, via string) {
	switch {
	case c.cfg.Connections.Connected(n.toConnectionNode()):
		return true, c.cfg.Replica
	case n.Alive && n.Standing.Via != "" && n.Standing.Via != c.cfg.Replica:
		return true, n.Standing.Via
	}
	return false, ""
}

// addLeaseCounts gives each row the number of its leases that the user reads.
func (c *Coordinator) addLeaseCounts(ctx context.Context, p access.Person, rows []NodeRow) error {
	held, err := c.cfg.Store.HeldBySession(ctx, Readable(p))
	for i, n := range rows {
		rows[i].Leases = held[n.Session.ID]
	}
	return err
}

// namesWithReplicaHint is the names of nodes, with the replica to ask for those that are connected to
// another one.
func (c *Coordinator) namesWithReplicaHint(nodes []connections.Node, rows []NodeRow) []string {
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
