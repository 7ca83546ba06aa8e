package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/roster"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of lists.
const (
	defaultLeases  = 1000
	maxLeases      = 10000
	defaultEffects = 100
	maxEffects     = 1000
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

// LeaseQuery selects leases. Zero fields select everything.
type LeaseQuery struct {
	Scope string
	Node  string
	Ended bool
	Limit int // 0: 1000; at most 10000
}

// LeaseRow is a lease with the liveness of its session. The claim of a
// person has no session, and is alive until it expires.
type LeaseRow struct {
	Lease     lease.Lease
	Alive     bool
	ExpiresIn time.Duration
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

// Status counts.
func (c *Coordinator) Status(ctx context.Context, p access.Person) (Status, error) {
	nodes, err := c.Nodes(ctx, p)
	if err != nil {
		return Status{}, err
	}
	leases, err := c.leases(ctx, p, scope.Scope{}, LeaseQuery{Limit: maxLeases})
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
	closed, err := c.cfg.Store.Closed(ctx, maxLeases)
	for _, r := range closed {
		if p.Sees(r.Scope.Tenant()) {
			st.ScopesBlocked++
		}
	}
	return st, err
}

// Leases lists leases with the liveness of their sessions.
func (c *Coordinator) Leases(ctx context.Context, p access.Person, q LeaseQuery) ([]LeaseRow, error) {
	s, err := listed(p, q.Scope, q.Node)
	if err != nil {
		return nil, err
	}
	found, err := c.leases(ctx, p, s, q)
	if err != nil {
		return nil, err
	}
	sessions, err := c.sessions(ctx)
	if err != nil {
		return nil, err
	}
	f := c.facts(c.cfg.Engine.StoreNow())
	rows := make([]LeaseRow, 0, len(found))
	for _, l := range found {
		row := LeaseRow{Lease: l}
		if l.State != lease.Ended {
			of := f.Summarize(l, sessions[l.Session])
			row.Alive, row.ExpiresIn = of.Alive, of.ExpiresIn
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// listed is the scope that a list is of, for a person who may read lists. Without
// text it is the zero one; without node the list is of every node.
func listed(p access.Person, text, node string) (scope.Scope, error) {
	if err := mayRead(p); err != nil {
		return scope.Scope{}, err
	}
	if node != "" {
		if err := checkNode(node); err != nil {
			return scope.Scope{}, err
		}
	}
	if text == "" {
		return scope.Scope{}, nil
	}
	return parseScope("scope", text)
}

// atMost limits the number of rows that a caller wants of a list of leases, requests or
// promises. 0 stands for the default.
func atMost(wanted int) int {
	if wanted <= 0 {
		return defaultLeases
	}
	return min(wanted, maxLeases)
}

func (c *Coordinator) leases(ctx context.Context, p access.Person, s scope.Scope, q LeaseQuery) ([]lease.Lease, error) {
	limit := atMost(q.Limit)
	var out []lease.Lease
	for _, tenant := range tenantsOf(p, s) {
		got, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Tenant: tenant, Scope: s, Node: q.Node, Ended: q.Ended, Limit: limit})
		if err != nil {
			return nil, err
		}
		out = append(out, got...)
	}
	return out[:min(len(out), limit)], nil
}

func (c *Coordinator) sessions(ctx context.Context) (map[string]lease.Session, error) {
	all, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return nil, err
	}
	out := make(map[string]lease.Session, len(all))
	for _, s := range all {
		out[s.ID] = s
	}
	return out, nil
}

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
	of := standings(known)
	f := c.facts(c.cfg.Engine.StoreNow())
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
	slices.SortFunc(rows, func(a, b NodeRow) int { return compare(a.Session.Node, b.Session.Node) })
	return rows, nil
}

// standings are what is known of nodes beside their sessions, by key.
func standings(known []store.Node) map[string]store.Node {
	out := make(map[string]store.Node, len(known))
	for _, n := range known {
		out[store.NodeKey(n.Name, n.Tenants)] = n
	}
	return out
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
	leases, err := c.leases(ctx, p, scope.Scope{}, LeaseQuery{Limit: maxLeases})
	if err != nil {
		return nil, err
	}
	held := map[string]int{}
	for _, l := range leases {
		held[l.Session]++
	}
	return held, nil
}

func compare(a, b string) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// sayWhere is the names of nodes, with the replica to ask for those that are connected to
// another one.
func (c *Coordinator) sayWhere(nodes []roster.Node, rows []NodeRow) []string {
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
