package dashboard

import (
	"cmp"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/picture"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/words"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	shownLocations  = 24
	certExpiresSoon = 7 * 24 * time.Hour // the filter for those that end soon
	// maxSilentGroupGap is how far apart the last renewals of nodes can be that one event has silenced.
	maxSilentGroupGap = time.Minute
	shaky             = "shaky"
)

type nodesData struct {
	State, Certificate filterSelect

	All         locationGroup
	SilentPlace string
	Locations   []locationGroup
	Rows        []nodeRow
	Pager       pager
	Window      picture.Window
}

// locationGroup counts the nodes of one location (Health.Place) that have a session.
type locationGroup struct {
	Name          string
	Nodes         int
	Silent, Shaky []int // positions among Nodes
}

func (p *locationGroup) countNode(n *overview.Node) {
	if n.State == overview.Silent {
		p.Silent = append(p.Silent, p.Nodes)
	} else if n.Shaky() {
		p.Shaky = append(p.Shaky, p.Nodes)
	}
	p.Nodes++
}

// Well counts the others.
func (p locationGroup) Well() int { return p.Nodes - len(p.Silent) - len(p.Shaky) }

// Picture draws one square for each node.
func (p locationGroup) Picture() template.HTML { return picture.Field(p.Nodes, p.Silent, p.Shaky) }

// nodeRow is one node, or several that went silent in one location at one time.
type nodeRow struct {
	*overview.Node
	More                    int
	Leases, Closed, Waiters int
}

func (d *Dashboard) showNodesPage(r *request) (view, error) {
	q, err := r.parseSearch()
	if err != nil {
		return view{}, err
	}
	data := nodesData{
		State:       r.newFilterSelect("State", "state", "all", "silent", shaky, "well", "stopped", "revoked"),
		Certificate: r.newFilterSelect("Certificate ends within", "cert", "any time", "7 days"),
		Window:      picture.Last(r.Board.Now, time.Hour),
	}
	data.groupByLocation(r.Board.Nodes)
	listed := filterRows(r.Board.Nodes, func(n *overview.Node) bool { return data.matchesFilter(n) && q.matchesAny(n.Name, n.Health.Place) })
	isUnfiltered := data.State.selectsAll() && q.text == "" // a folded row links to a filtered list
	data.Rows, data.Pager = r.paginateRows(buildNodeRows(listed, isUnfiltered))
	return view{Template: "nodes", Nav: "nodes", Shape: fixedShape, Data: data}, nil
}

func (d *nodesData) matchesFilter(n *overview.Node) bool {
	ends := n.Row.Stored.Certificate.ExpiresAt
	return (d.State.matchesFilter(string(n.State)) || d.State.Chosen == shaky && n.Shaky()) &&
		(d.Certificate.selectsAll() || !ends.IsZero() && ends.Sub(d.Window.Now) < certExpiresSoon)
}

func (d *nodesData) groupByLocation(nodes []*overview.Node) {
	groups := map[string]*locationGroup{}
	running := filterRows(nodes, func(n *overview.Node) bool { return n.Health.Condition != nodehealth.Stopped })
	slices.SortFunc(running, func(a, b *overview.Node) int { return strings.Compare(a.Name, b.Name) })
	for _, n := range running {
		if groups[n.Health.Place] == nil {
			groups[n.Health.Place] = &locationGroup{Name: n.Health.Place}
		}
		groups[n.Health.Place].countNode(n)
		d.All.countNode(n)
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		d.Locations = append(d.Locations, *groups[name])
	}
	if len(d.Locations) > shownLocations {
		slices.SortStableFunc(d.Locations, func(a, b locationGroup) int { return cmp.Compare(b.Nodes-b.Well(), a.Nodes-a.Well()) })
		d.Locations = d.Locations[:shownLocations]
	}
	d.SilentPlace = overview.Place(filterRows(running, func(n *overview.Node) bool { return n.State == overview.Silent }))
}

// buildNodeRows gives each node a row, unless it may fold and the nodes do not fit on one page.
func buildNodeRows(nodes []*overview.Node, mayFold bool) []nodeRow {
	folds := mayFold && len(nodes) > pageRows
	var rows []nodeRow
	events := map[string][]int{} // rows of silent nodes, by location
	for _, n := range nodes {
		at := len(rows)
		if folds && n.State == overview.Silent {
			known := events[n.Health.Place]
			if i := slices.IndexFunc(known, func(i int) bool { return (rows[i].Health.RenewedAgo - n.Health.RenewedAgo).Abs() < maxSilentGroupGap }); i >= 0 {
				at = known[i]
				rows[at].More++
			} else {
				events[n.Health.Place] = append(known, at)
			}
		}
		if at == len(rows) {
			rows = append(rows, nodeRow{Node: n})
		}
		rows[at].Leases += len(n.Held)
		rows[at].Closed += len(n.Left)
		rows[at].Waiters += n.Waiting()
	}
	return rows
}

// Lane draws when a node was sure of its leases.
func (d nodesData) Lane(n *overview.Node) template.HTML {
	return drawOwnershipTimeline(d.Window, n, "ok", 20)
}

func drawOwnershipTimeline(w picture.Window, n *overview.Node, class string, height int) template.HTML {
	c := w.Lane(height)
	if n.Health.Condition == nodehealth.Stopped {
		return c.HTML()
	}
	renewed := w.Now.Add(-n.Health.RenewedAgo)
	c.Box(class, w.X(n.Row.Session.Registered), 100, -height/10, height/5)
	for _, p := range n.Health.Uncertain {
		c.Box("warn", w.X(p.Start), w.X(p.End()), -height/3, 2*height/3)
	}
	if n.State == overview.Silent {
		c.Box("bad", w.X(renewed), 100, -height/10, height/5)
	} else if n.State == overview.Uncertain {
		c.Box("warn", w.X(renewed.Add(n.Health.UncertainAfter)), 100, -height/3, 2*height/3)
	}
	return c.HTML()
}

type nodeData struct {
	*overview.Node
	Namesakes  []*overview.Node // of other tenants
	Window     picture.Window
	Neighbours neighbours
	Lack       *missingRole // to revoke it
}

// neighbours counts the other nodes of a location that have a session.
type neighbours struct {
	Nodes int
	// Affected are late now, or were uncertain at the same time as the node.
	Affected int
}

func countNeighbours(n *overview.Node, all []*overview.Node) neighbours {
	var count neighbours
	for _, other := range all {
		isNeighbour := other != n && other.Health.Place == n.Health.Place
		if !isNeighbour || other.Health.Condition == nodehealth.Stopped {
			continue
		}
		count.Nodes++
		isLate := other.Health.RenewedAgo >= other.Health.UncertainAfter
		if isLate || wereUncertainTogether(n, other) {
			count.Affected++
		}
	}
	return count
}

func wereUncertainTogether(a, b *overview.Node) bool {
	for _, p := range a.OwnUncertain() {
		for _, q := range b.Health.Uncertain {
			if p.Start.Before(q.End()) && q.Start.Before(p.End()) {
				return true
			}
		}
	}
	return false
}

type revokeData struct {
	nodeData
	NeedApproval []string // its scopes whose force release needs two operators
	Preview      operator.RevokePreview
}

// loadNodeData finds the node that the request names. t tells nodes of one name apart.
func (d *Dashboard) loadNodeData(r *request) (nodeData, error) {
	named, tenant := r.Board.Named(r.Value("n")), r.Value("t")
	at := slices.IndexFunc(named, func(n *overview.Node) bool { return tenant == "" || slices.Contains(n.Tenants, tenant) })
	if at < 0 { // one that was revoked before it came has no tenants
		at = slices.IndexFunc(named, func(n *overview.Node) bool { return len(n.Tenants) == 0 })
	}
	if at < 0 {
		return nodeData{}, fmt.Errorf("node %s: %w: it has never connected, or you cannot see its tenant", input.Clip(r.Value("n")), coordinator.ErrNotFound)
	}
	n := named[at]
	data := nodeData{Node: n, Namesakes: filterRows(named, func(o *overview.Node) bool { return o != n })}
	since := r.Board.Now.Add(-max(n.Health.RenewedAgo, 5*time.Minute))
	if len(n.Health.Uncertain) > 0 && n.Health.Uncertain[0].Start.Before(since) {
		since = n.Health.Uncertain[0].Start
	}
	data.Window = picture.Before(r.Board.Now, since)
	data.Neighbours = countNeighbours(n, r.Board.Nodes)
	for _, tenant := range n.Tenants {
		data.Lack = cmp.Or(data.Lack, r.Lacks(access.Admin, access.WholeTenant(tenant)))
	}
	return data, nil
}

// Lane draws when the node was sure of its leases.
func (n nodeData) Lane() template.HTML { return drawOwnershipTimeline(n.Window, n.Node, "own", 34) }

// Renewals draws the usual and the slowest renewal, against the time after which it is uncertain.
func (n nodeData) Renewals() template.HTML {
	const limit = 80
	x := func(d time.Duration) float64 {
		return min(limit*float64(d)/float64(max(n.Health.UncertainAfter, 1)), 100)
	}
	return picture.New(34).Box("own", 0, x(n.Health.Renewal.Usual), -9, 8).Box("past-bar", 0, x(n.Health.Renewal.Slowest), 1, 8).
		Rule("limit", limit).Text(limit+1, 4, "start", "limit: "+words.ExactSpan(n.Health.UncertainAfter)).HTML()
}

// Shown returns the leases that get a line, the worst first.
func (n nodeData) Shown() []*overview.Held {
	return firstN(slices.SortedFunc(slices.Values(n.Held), (*overview.Held).Compare), pageRows)
}

// HasRestarted reports whether the fault of the node is an unclean restart.
func (n nodeData) HasRestarted() bool {
	restarts := []nodehealth.Condition{nodehealth.Crashed, nodehealth.Stalled, nodehealth.Rebooted}
	return slices.Contains(restarts, n.Health.Condition)
}

// cause counts the periods that had one cause.
type cause struct {
	Cause   nodehealth.Cause
	Times   int
	Longest time.Duration
	Last    time.Time
}

// Causes returns why the node was uncertain, the most frequent cause first.
func (n nodeData) Causes() (out []cause) {
	for _, p := range n.Health.Uncertain {
		at := slices.IndexFunc(out, func(c cause) bool { return c.Cause == p.Cause })
		if at < 0 {
			at, out = len(out), append(out, cause{Cause: p.Cause})
		}
		out[at].Times++
		out[at].Longest = max(out[at].Longest, p.Lasted)
		out[at].Last = clock.PickLater(out[at].Last, p.Start)
	}
	slices.SortStableFunc(out, func(a, b cause) int { return cmp.Compare(b.Times, a.Times) })
	return out
}

func (d *Dashboard) showRevokeNodeForm(r *request) (view, error) {
	node, err := d.loadNodeData(r)
	if err != nil {
		return view{}, err
	}
	var held []scope.Scope
	for _, h := range node.Held {
		held = append(held, h.Lease.Scope)
	}
	data := revokeData{nodeData: node, NeedApproval: d.Operator.ScopesNeedingApproval(held)}
	data.Preview, err = d.Operator.PreviewRevokeNode(r.Context(), r.User, *node.Row)
	return view{Template: "revoke", Nav: "nodes", Data: data}, err
}

func (d *Dashboard) submitRevokeNode(r *request) (view, error) {
	n, err := d.loadNodeData(r)
	if err != nil {
		return view{}, err
	}
	if err := r.checkTypedName("name", n.Name); err != nil {
		return view{}, err
	}
	parting, err := d.Operator.RevokeNode(r.Context(), r.User, operator.NodeDecision{Node: n.Name, Tenants: n.Tenants, Reason: r.Value("reason")})
	if earlier := parting.Earlier; err == nil && !earlier.At.IsZero() {
		text := fmt.Sprintf("it was revoked by %s %s. It stays revoked, and the audit log has your decision too",
			actorDisplayName(earlier.By), r.describeDecision(earlier.At, earlier.Reason))
		return messageView(http.StatusOK, n.Name+" was revoked already.", text), nil
	}
	return view{Redirect: pageURL("/node", "n", n.Name, "t", n.Tenant())}, err
}
