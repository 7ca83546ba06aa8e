package overview

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// Node is a node with its health and its leases.
type Node struct {
	Name    string
	Row     *operator.NodeRow
	Tenants []string // those that the user sees
	State   State
	Health  nodehealth.Status
	Held    []*Held
	Left    []*Scope // closed scopes that it held last
	// Lost has the scopes whose leases have expired during its present silence, for up to silentNodeAlarm.
	Lost []string
	// LeasesEndAt is when the last of Held ends, if the node does not renew again.
	LeasesEndAt time.Time
}

// silentNodeAlarm is how long a node that fell silent with leases is a case, unless it is back.
const silentNodeAlarm = time.Hour

// maxLostNames is how many of its lost scopes a node names.
const maxLostNames = 10

func isLatelySilent(h nodehealth.Status) bool {
	return h.Condition == nodehealth.Silent && h.RenewedAgo < silentNodeAlarm
}

func (b *Board) addLostScopes(expired []store.AuditLine) {
	for _, line := range expired {
		s, err := scope.Parse(line.Scope)
		if err != nil || !b.view.Reads(s) {
			continue
		}
		n := b.findNodeInTenant(line.Node, s.Tenant())
		if n != nil && isLatelySilent(n.Health) && b.Now.Sub(line.At) < n.Health.RenewedAgo {
			n.Lost = append(n.Lost, line.Scope)
		}
	}
}

// hasUnlistedLoss reports whether the node has lost a scope that no case of closed scopes has.
func (n *Node) hasUnlistedLoss() bool {
	return slices.ContainsFunc(n.Lost, func(name string) bool {
		return !slices.ContainsFunc(n.Left, func(s *Scope) bool { return s.Name == name })
	})
}

// LostNames lists the first scopes of Lost.
func (n *Node) LostNames() string {
	return safetext.JoinFirst(slices.Compact(slices.Sorted(slices.Values(n.Lost))), maxLostNames, ", ")
}

func (b *Board) addNodes(all []operator.NodeRow, p access.Operator) {
	b.bySession, b.byName = make(map[string]*Node, len(all)), make(map[string][]*Node, len(all))
	view := operator.ViewOf(p)
	for i := range all {
		row := &all[i]
		n := &Node{Name: row.Name, Row: row, Health: row.Health(b.Now)}
		n.Tenants = view.Tenants(row.Tenants)
		if len(n.Tenants) == 0 && len(operator.Readable(p)) > 0 {
			continue
		}
		n.State = State(n.Health.Condition)
		if row.Stored.State == store.NodeRevoked || row.Stored.State == store.NodeRemoved {
			n.State = State(row.Stored.State)
		}
		if row.Session.ID != "" {
			b.bySession[row.Session.ID] = n
		}
		b.Nodes, b.byName[n.Name] = append(b.Nodes, n), append(b.byName[n.Name], n)
		b.Outages = append(b.Outages, n.Health.Outages...)
	}
	slices.SortFunc(b.Outages, func(x, y nodehealth.Outage) int { return x.Start.Compare(y.Start) })
	b.Outages = slices.Compact(b.Outages)
}

// Named returns the nodes of one name. There are several if tenants have chosen the same.
func (b *Board) Named(name string) []*Node { return b.byName[name] }

func (b *Board) findNodeInTenant(name, tenant string) *Node {
	for _, n := range b.byName[name] {
		if slices.Contains(n.Tenants, tenant) {
			return n
		}
	}
	return nil
}

// Tenant returns a tenant that tells the node from its namesakes.
func (n *Node) Tenant() string { return strings.Join(n.Tenants[:min(len(n.Tenants), 1)], "") }

// Shaky reports whether the node is alive, but not healthy.
func (n *Node) Shaky() bool { return n.Health.Condition.Unwell() && n.State != Silent }

// HasFault reports whether the state of the node is that of Health.Fault.
func (n *Node) HasFault() bool { return n.State == State(n.Health.Fault.Condition) }

// OwnUncertain returns the periods in which the node was uncertain, without those that the authority has caused.
func (n *Node) OwnUncertain() []nodehealth.Period {
	return slices.DeleteFunc(slices.Clone(n.Health.Uncertain), func(p nodehealth.Period) bool { return p.Cause.IsOfAuthority() })
}

// Waiting counts the requests that wait for what the node holds or has left closed.
func (n *Node) Waiting() int {
	scopes := slices.Clone(n.Left)
	for _, h := range n.Held {
		scopes = append(scopes, h.Of)
	}
	return WaitingFor(scopes)
}

// Compare orders nodes, the worst first.
func (n *Node) Compare(o *Node) int {
	return cmp.Or(n.Health.Condition.Compare(o.Health.Condition), cmp.Compare(len(o.Left), len(n.Left)),
		cmp.Compare(len(o.OwnUncertain()), len(n.OwnUncertain())), strings.Compare(n.Name, o.Name))
}

// Place returns the place that all of these nodes have, or nothing.
func Place(nodes []*Node) string {
	if len(nodes) == 0 || slices.ContainsFunc(nodes, func(n *Node) bool { return n.Health.Place != nodes[0].Health.Place }) {
		return ""
	}
	return nodes[0].Health.Place
}
