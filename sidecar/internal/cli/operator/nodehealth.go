package operator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// writeHealth prints `nodes --health`, with the worst nodes first.
func writeHealth(g *show.Grid, nodes []*pb.Node) {
	nodes = slices.SortedStableFunc(slices.Values(nodes), func(a, b *pb.Node) int {
		return cmp.Or(conditionOf(a).Compare(conditionOf(b)), cmp.Compare(a.GetHealth().GetPlace(), b.GetHealth().GetPlace()))
	})
	writeHealthRows(g, nodes)
	writeJobErrors(g, nodes)
	writeOutages(g, nodes)
	writeOwnPeriods(g, nodes)
	writeRestartRows(g, nodes)
}

func writeHealthRows(g *show.Grid, nodes []*pb.Node) {
	g.Header("NODE", "HEALTH", "PLACE", "LEASES", "RENEWED", "USUAL DELAY", "SLOWEST", "UNCERTAIN", "CLOCK", "LEASES END IN")
	g.RankColumns("NODE", "HEALTH", "PLACE", "LEASES", "LEASES END IN", "RENEWED", "UNCERTAIN", "SLOWEST")
	for _, n := range nodes {
		h := n.GetHealth()
		g.Row(n.GetName(), h.GetCondition(), h.GetPlace(), n.GetLeases(), show.Yes(h.GetRenewedAgo() == nil, "", show.Span(h.GetRenewedAgo())+" ago"),
			formatRenewalDelay(h, h.GetRenewalUsual().AsDuration()), formatRenewalDelay(h, h.GetRenewalSlowest().AsDuration()), show.Number(int32(len(h.GetUncertain()))), formatClockOffset(h),
			formatLeasesEnd(n))
	}
}

// writeJobErrors says why nodes cannot run jobs.
func writeJobErrors(g *show.Grid, nodes []*pb.Node) {
	for _, n := range nodes {
		if text := n.GetHealth().GetJobError(); text != "" {
			g.Line("\n%s cannot run jobs: %s", n.GetName(), text)
		}
	}
}

// writeOutages prints each outage once, however many nodes have shared it.
func writeOutages(g *show.Grid, nodes []*pb.Node) {
	byStart := map[int64]*pb.SharedOutage{}
	for _, n := range nodes {
		for _, o := range n.GetHealth().GetOutages() {
			byStart[o.GetStartedAt().GetSeconds()] = o
		}
	}
	if len(byStart) == 0 {
		return
	}
	g.Line("\nshared-outage in the last hour, a failure of the authority or of the network to it:")
	g.Header("FROM", "FOR")
	for _, start := range slices.Sorted(maps.Keys(byStart)) {
		g.Row(show.When(byStart[start].GetStartedAt()), show.Span(byStart[start].GetLasted()))
	}
}

// listOwnPeriods leaves out the uncertain periods that writeOutages has printed.
func listOwnPeriods(n *pb.Node) []*pb.UncertainPeriod {
	isShared := func(p *pb.UncertainPeriod) bool { return nodehealth.Cause(p.GetCause()) == nodehealth.SharedOutage }
	return slices.DeleteFunc(slices.Clone(n.GetHealth().GetUncertain()), isShared)
}

func writeOwnPeriods(g *show.Grid, nodes []*pb.Node) {
	if !slices.ContainsFunc(nodes, func(n *pb.Node) bool { return len(listOwnPeriods(n)) > 0 }) {
		return
	}
	g.Line("\nuncertain in the last hour:")
	g.Header("NODE", "FROM", "FOR", "CAUSE", "PAST DEADLINE")
	for _, n := range nodes {
		for _, p := range listOwnPeriods(n) {
			g.Row(n.GetName(), show.When(p.GetStartedAt()), show.Span(p.GetLasted()), p.GetCause(), show.Yes(p.GetLost(), "yes", "no"))
		}
	}
}

// writeRestartRows lists the starts of sidecars after a crash, a stall or a reboot.
func writeRestartRows(g *show.Grid, nodes []*pb.Node) {
	if !slices.ContainsFunc(nodes, func(n *pb.Node) bool { return len(n.GetHealth().GetRestarts()) > 0 }) {
		return
	}
	g.Line("\nunclean restarts in the last 24 hours:")
	g.Header("NODE", "STARTED", "CAUSE")
	for _, n := range nodes {
		for _, r := range n.GetHealth().GetRestarts() {
			g.Row(n.GetName(), show.When(r.GetStartedAt()), r.GetCause())
		}
	}
}

// formatLeasesEnd is the cell for how long the leases of a node last if it does not renew again.
func formatLeasesEnd(n *pb.Node) string {
	if n.GetLeases() == 0 || n.GetLeasesEndIn() == nil {
		return ""
	}
	return show.Span(n.GetLeasesEndIn())
}

func conditionOf(n *pb.Node) nodehealth.Condition {
	return nodehealth.Condition(n.GetHealth().GetCondition())
}

// formatRenewalDelay is the cell for a delay of renewals. It is empty for a node that has not reported.
func formatRenewalDelay(h *pb.NodeHealth, d time.Duration) string {
	if h.GetRenewalUsual() == nil {
		return ""
	}
	return max(d.Round(time.Millisecond), time.Millisecond).String()
}

// formatClockOffset is the cell for the node's wall clock, compared with that of the store.
func formatClockOffset(h *pb.NodeHealth) string {
	switch ahead := h.GetClockAhead().AsDuration(); {
	case h.GetClockAhead() == nil:
		return ""
	case ahead.Abs() < time.Second:
		return "right"
	default:
		return fmt.Sprintf("%s %s", show.ShortDuration(ahead.Abs()), show.Yes(ahead > 0, "ahead", "behind"))
	}
}
