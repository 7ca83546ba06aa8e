package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/engine/storehealth"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/internal/fleet/relay"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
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
func (c *Coordinator) FleetPage(ctx context.Context, p access.Operator, q NodeQuery) (none page.Of[NodeRow], _ error) {
	if err := cmp.Or(checkReadRole(p), input.CheckOptionalName("q", q.Search)); err != nil {
		return none, err
	}
	rows, err := c.Fleet(ctx, p)
	if err != nil {
		return none, err
	}
	if err := c.addLeaseEnds(ctx, p, rows); err != nil {
		return none, err
	}
	search := store.ParseSearch(q.Search)
	byKey := make(map[nodeKey]NodeRow, len(rows))
	for _, n := range rows {
		key := nodeKey{Name: n.Name, Tenants: strings.Join(n.Tenants, ",")}
		for byKey[key].Name != "" {
			key.Twin++
		}
		if search.MatchesText(n.Name, key.Tenants, n.Stored.Software, n.Via) {
			byKey[key] = n
		}
	}
	keys, err := page.Slice(page.Named("nodes", q.Search), q.Page.Within(0, coordinator.MaxRows), slices.Collect(maps.Keys(byKey)),
		func(k nodeKey) nodeKey { return k }, nodeKey.compare)
	return keys.Map(func(k nodeKey) NodeRow { return byKey[k] }), err
}

// addLeaseEnds sets LeasesEndAt. It reads only the leases of devices, whose reset waits for longer. For all others
// it takes the end of a job without a limit or a lock delay of its own.
func (c *Coordinator) addLeaseEnds(ctx context.Context, p access.Operator, rows []NodeRow) error {
	rules := c.Facts()
	bySession := make(map[string]*NodeRow, len(rows))
	for i, n := range rows {
		if n.Session.ID != "" {
			job := lease.Lease{Session: n.Session.ID, State: lease.Live, Purpose: lease.Work}
			rows[i].LeasesEndAt = rules.ForecastEnd(lease.Policy{}, job, n.Session)
			bySession[n.Session.ID] = &rows[i]
		}
	}
	held, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scopes: Readable(p).And(allDevices)})
	for _, l := range held {
		if n := bySession[l.Session]; n != nil {
			end := rules.ForecastEnd(c.cfg.Policies.Find(l.Scope).Policy, l, n.Session)
			n.LeasesEndAt = clock.PickLater(n.LeasesEndAt, end)
		}
	}
	return err
}

// Fleet lists the nodes by name: those with a session, and those that connected before or
// that were decided about. The node of one job is listed only while it has a session.
func (c *Coordinator) Fleet(ctx context.Context, p access.Operator) ([]NodeRow, error) {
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
	Stored    store.Node    // the node's stored record
	Session   lease.Session // empty: it has none
	Tenants   []string      // those the caller may see
	Connected bool          // to this replica, or, as far as this one knows, to Via
	Via       string        // the replica
	Alive     bool
	ExpiresIn time.Duration
	Leases    int
	Version   lease.SetVersion

	LeasesEndAt time.Time // if it does not renew again; zero: it has no session. Only FleetPage sets it

	storeHistory storehealth.History
}

func (n NodeRow) toConnectionNode() connections.Node {
	return connections.Node{Name: n.Name, Tenants: n.Session.Tenants}
}

// Nodes lists the sessions that have not ended.
func (c *Coordinator) Nodes(ctx context.Context, p access.Operator) ([]NodeRow, error) {
	rows, err := c.nodesInSession(ctx, p)
	if err != nil {
		return nil, err
	}
	return rows, c.addLeaseCounts(ctx, p, rows)
}

// nodesInSession is Nodes without the numbers of leases.
func (c *Coordinator) nodesInSession(ctx context.Context, p access.Operator) ([]NodeRow, error) {
	rows, _, err := c.knownNodes(ctx, p)
	return rows, err
}

// knownNodes reads the nodes of the tenants in which the user reads a scope: those with a
// session by name, and the others.
func (c *Coordinator) knownNodes(ctx context.Context, p access.Operator) (present, absent []NodeRow, _ error) {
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
	of := coordinator.NodesByKey(known)
	healthOf := func(s lease.Session) nodehealth.Health { return of[store.NodeKey(s.Node, s.Tenants)].Health }
	storeHistory := c.core.StoreHistory().WithStatus(f.Now, c.cfg.Engine.JudgeStore()).WithNodes(sessions, healthOf, f.Now)
	inSession := make(map[string]bool, len(sessions))
	for _, s := range sessions {
		key, tenants := store.NodeKey(s.Node, s.Tenants), view.Tenants(s.Tenants)
		inSession[key] = true
		if len(tenants) > 0 {
			row := NodeRow{Name: s.Node, Stored: of[key], Session: s, Tenants: tenants, Alive: f.AppearsAlive(s), ExpiresIn: f.Remaining(s), Version: s.Version(f.Generation)}
			row.storeHistory = storeHistory
			row.Connected, row.Via = c.connectedReplica(row)
			present = append(present, row)
		}
	}
	for _, n := range known {
		if tenants := view.Tenants(n.Tenants); !inSession[store.NodeKey(n.Name, n.Tenants)] && !n.Transient() && (len(tenants) > 0 || view.readsAll()) {
			absent = append(absent, NodeRow{Name: n.Name, Stored: n, Tenants: tenants})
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
	case n.ExpiresIn > 0 && n.Stored.Via != "" && n.Stored.Via != c.cfg.Replica:
		return true, n.Stored.Via
	}
	return false, ""
}

// addLeaseCounts gives each row the number of its leases that the user reads.
func (c *Coordinator) addLeaseCounts(ctx context.Context, p access.Operator, rows []NodeRow) error {
	held, err := c.cfg.Store.HeldBySession(ctx, Readable(p))
	for i, n := range rows {
		rows[i].Leases = held[n.Session.ID]
	}
	return err
}

// nameMissingNodes returns the names of the nodes that have not reported. It adds what to do where the
// replica of a node is at fault.
func (c *Coordinator) nameMissingNodes(asked relay.Result, rows []NodeRow) []string {
	var out []string
	for _, n := range asked.Missing {
		name := n.Name
		for _, r := range rows {
			isThatNode := r.Name == n.Name && lease.SameNode(r.Session.Tenants, n.Tenants)
			if isThatNode && c.isSilentReplica(asked, r.Via) {
				name += " (ask replica " + r.Via + ", " + whySilent + ")"
			}
		}
		out = append(out, name)
	}
	return out
}

// whySilent follows the name of a replica for which isSilentReplica is true.
const whySilent = "which has not passed the question on: it is down, or the check `notifications` of the doctor fails"

// isSilentReplica reports whether via names another replica, and that has not responded.
func (c *Coordinator) isSilentReplica(asked relay.Result, via string) bool {
	return via != "" && via != c.cfg.Replica && !slices.Contains(asked.Responded, via)
}

// Health says how well the node renews its session. now is the store's clock: Coordinator.StoreNow.
func (n NodeRow) Health(now time.Time) nodehealth.Status {
	return n.storeHistory.AssessNode(n.Stored.Health, n.Session, now)
}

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
func (c *Coordinator) RevokeNode(ctx context.Context, p access.Operator, d NodeDecision) (coordinator.Parting, error) {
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
func (c *Coordinator) RestoreNode(ctx context.Context, p access.Operator, d NodeDecision) error {
	n, err := c.checkNodeDecision(ctx, p, &d)
	if err != nil {
		return err
	}
	_, err = c.setNodeState(ctx, p, n, store.NodeAdmitted, d.Reason)
	return err
}

// RemoveNode refuses the certificates that a node has. Its name is free for a
// new enrolment. A node that is alive must be revoked, or stopped, first.
func (c *Coordinator) RemoveNode(ctx context.Context, p access.Operator, d NodeDecision) (coordinator.Parting, error) {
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
func (c *Coordinator) checkNodeDecision(ctx context.Context, p access.Operator, d *NodeDecision) (store.Node, error) {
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
func selectNamedNode(p access.Operator, named []store.Node, d NodeDecision) (store.Node, error) {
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
		Field:   "node",
		Value:   d.Node,
		Problem: "is the name of several nodes, of the tenants " + strings.Join(whose, "; ") + ": say which with tenant",
	}
}

// nodeNotFoundError names the missing role to a user who reads in all tenants of such a node. To
// anybody else the node does not exist.
func nodeNotFoundError(p access.Operator, named []store.Node, name string) error {
	reads := p.TenantsWith(access.Read)
	foreign := func(t string) bool { return !slices.Contains(reads, t) && !slices.Contains(reads, access.AllTenants) }
	for _, n := range named {
		if err := checkAdminOfTenants(p, n.Tenants); err != nil && len(n.Tenants) > 0 && !slices.ContainsFunc(n.Tenants, foreign) {
			return fmt.Errorf("node %s: %w", name, err)
		}
	}
	return fmt.Errorf("node %s: %w: it has never connected, or you cannot see all of its tenants", name, coordinator.ErrNotFound)
}

func (c *Coordinator) setStateAndEndSession(ctx context.Context, p access.Operator, n store.Node, to store.NodeState, reason string) (coordinator.Parting, error) {
	n, err := c.setNodeState(ctx, p, n, to, reason)
	if err != nil {
		return coordinator.Parting{}, err
	}
	parting, err := c.core.EndSession(ctx, lease.RevokeRequest{Node: n.Name, Tenants: n.Tenants, Actor: p.Principal(), Reason: reason})
	if n.State == to {
		parting.Earlier = coordinator.EarlierDecision{By: n.ChangedBy, At: n.ChangedAt, Reason: ViewOf(p).Text(n.Reason)}
	}
	return parting, err
}

// setNodeState stores a decision, and returns the node as it was before. If the node's state has changed since it was read, as it does
// when the node first connects, it retries: the last decision wins. The engine also gets a decision
// that repeats the stored one, because a data loss must not undo it.
func (c *Coordinator) setNodeState(ctx context.Context, p access.Operator, n store.Node, to store.NodeState, reason string) (store.Node, error) {
	const attempts = 3
	for tried := 1; ; tried++ {
		change := store.NodeChange{Name: n.Name, Tenants: n.Tenants, From: n.State, To: to, By: p.Principal(), Reason: reason}
		err := c.cfg.Engine.Restrictions().ChangeNode(ctx, change)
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
