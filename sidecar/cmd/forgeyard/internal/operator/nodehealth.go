package operator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// writeHealthRows is the table of `nodes --health`: the worst nodes first, and below them the periods
// in which a node was uncertain.
func writeHealthRows(g *show.Grid, nodes []*pb.Node) {
	nodes = slices.SortedStableFunc(slices.Values(nodes), func(a, b *pb.Node) int {
		return cmp.Or(conditionOf(a).Compare(conditionOf(b)), cmp.Compare(a.GetHealth().GetPlace(), b.GetHealth().GetPlace()))
	})
	g.Row("NODE", "HEALTH", "PLACE", "LEASES", "RENEWED", "USUAL DELAY", "SLOWEST", "UNCERTAIN", "CLOCK")
	for _, n := range nodes {
		h := n.GetHealth()
		g.Row(n.GetName(), h.GetCondition(), h.GetPlace(), n.GetLeases(), show.Yes(h.GetRenewedAgo() == nil, "", show.Span(h.GetRenewedAgo())+" ago"),
			formatRenewalDelay(h, h.GetRenewalUsual().AsDuration()), formatRenewalDelay(h, h.GetRenewalSlowest().AsDuration()), show.Number(int32(len(h.GetUncertain()))), formatClockOffset(h))
	}
	if !slices.ContainsFunc(nodes, func(n *pb.Node) bool { return len(n.GetHealth().GetUncertain()) > 0 }) {
		return
	}
	g.Line("\nuncertain in the last hour:")
	g.Row("NODE", "FROM", "FOR", "CAUSE", "PAST DEADLINE")
	for _, n := range nodes {
		for _, p := range n.GetHealth().GetUncertain() {
			g.Row(n.GetName(), show.When(p.GetStartedAt()), show.Span(p.GetLasted()), p.GetCause(), show.Yes(p.GetLost(), "yes", "no"))
		}
	}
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
