package doctor

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// recheckDelay is the time that a sidecar gets to notice a lost lease. One that has just resumed
// after a pause can report a hold as owned although its gate is closed.
const recheckDelay = time.Second

// inspectNodeHolds compares what some nodes of this replica own with the survey, and puts the result into n.
// The nodes respond after the survey, so a lease that had ended by then must not be owned.
func (d *Doctor) inspectNodeHolds(ctx context.Context, f *facts, n *replicaNote) {
	var connected []connections.Node
	for _, s := range f.Sessions {
		if who := (connections.Node{Name: s.Node, Tenants: s.Tenants}); s.End == lease.SessionOpen && d.core.Connections.Connected(who) {
			connected = append(connected, who)
		}
	}
	slices.SortFunc(connected, func(a, b connections.Node) int { return strings.Compare(nodeKey(a), nodeKey(b)) })
	targets := d.carried.pickNodesToInspect(connected)
	reports, _ := d.core.Connections.Inspect(ctx, targets, connections.Question{})
	disputed, doubtful, suspects := compareHolds(f, reports)
	if len(disputed) > 0 && clock.Wait(ctx, d.core.Clock, recheckDelay) == nil {
		again, _ := d.core.Connections.Inspect(ctx, suspects, connections.Question{})
		disputed, _, _ = compareHolds(f, again)
	}
	d.carried.recordSuspectNodes(suspects)
	n.Connected, n.Answered = len(connected), len(reports)
	n.Disputed, n.Doubtful = disputed[:min(len(disputed), nodesPerRun)], doubtful[:min(len(doubtful), nodesPerRun)]
}

func nodeKey(n connections.Node) string { return store.NodeKey(n.Name, n.Tenants) }

// compareHolds returns the owned holds that the store has given to another, those with unknown
// calls that would block their scope, and the nodes of both. It believes a node only about the scopes of its own tenants.
func compareHolds(f *facts, reports []connections.Report) (disputed, doubtful []hold, suspects []connections.Node) {
	for _, report := range reports {
		before := len(disputed) + len(doubtful)
		for _, h := range report.Holds {
			s, err := scope.Parse(h.Scope)
			if err != nil || h.State != "owned" || !access.NodeOf(report.Tenants, s.Tenant()) {
				continue
			}
			leases := f.held[s]
			if slices.ContainsFunc(leases, func(l lease.Lease) bool { return l.ID == h.Lease && l.Node == report.Node }) {
				if h.Unknown > 0 && f.policy(s).OnUncleanEnd != lease.FreeAfter {
					doubtful = append(doubtful, hold{Node: report.Node, Scope: s, Epoch: h.Epoch, Unknown: h.Unknown})
				}
			} else if slices.ContainsFunc(leases, func(l lease.Lease) bool { return l.Epoch >= h.Epoch }) {
				disputed = append(disputed, hold{Node: report.Node, Scope: s, Epoch: h.Epoch})
			}
		}
		if len(disputed)+len(doubtful) > before {
			suspects = append(suspects, connections.Node{Name: report.Node, Tenants: report.Tenants})
		}
	}
	return disputed, doubtful, suspects
}
