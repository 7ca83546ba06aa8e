package operator

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func newLeasesCommand(a *cli.App) *cobra.Command {
	r := &pb.ListLeasesRequest{}
	cmd := &cobra.Command{
		Use: "leases", Short: "List the leases with their holders",
		Long: "List the leases with their holders, newest first. EXPIRES IN is how long a lease would\n" +
			"last if its node stopped renewing it now. It does not say when the scope becomes free.\n" +
			"A list with ended leases also shows when and why each ended, the result of its job,\n" +
			"its wait and its writes.",
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", scopeFilterHelp)
	cmd.Flags().StringVar(&r.Tenant, "tenant", "", tenantFilterHelp)
	cmd.Flags().StringVar(&r.Node, "node", "", "only this node")
	cmd.Flags().StringVar(&r.State, "state", "", "only this state: granted, live, draining or ended")
	cmd.Flags().StringVar(&r.Holder, "holder", "", holderFilterHelp)
	cmd.Flags().StringVarP(&r.Q, "search", "q", "", searchFilterHelp)
	cmd.Flags().BoolVar(&r.Ended, "ended", false, "include ended leases")
	var origins originColumns
	origins.addFlag(cmd)
	return makeListCommand(a, cmd, "leases", r, pb.ConcurrencyServiceClient.ListLeases,
		func(g *show.Grid, list *pb.ListLeasesResponse) { writeLeaseRows(g, list.GetLeases(), origins) })
}

func writeLeaseRows(g *show.Grid, rows []*pb.LeaseRow, origins originColumns) {
	showsHistory := slices.ContainsFunc(rows, func(r *pb.LeaseRow) bool { return r.GetLease().GetState() == string(lease.Ended) })
	titles := []any{"SCOPE", "HOLDER", "NODE", "EPOCH", "STATE", "ALIVE", "EXPIRES IN", "SINCE"}
	if showsHistory {
		titles = append(titles, "ENDED", "WHY")
		titles = withHistoryTitles(titles...)
	}
	origins.writeHeader(g, titles...)
	for _, r := range rows {
		l := r.GetLease()
		alive, expires := show.Yes(r.GetAlive(), "yes", "no"), show.Span(r.GetExpiresIn())
		if isOperatorHolder(l.GetHolder()) && r.GetAlive() { // it has no heartbeat
			alive, expires = "claimed", expires+", at "+show.When(l.GetMaxUntil())
		}
		if isPipelineHolder(l.GetHolder()) && r.GetAlive() {
			alive, expires = "kept", expires+", at "+show.When(l.GetMaxUntil())
		}
		cells := []any{l.GetScope(), show.Holder(l.GetHolder()), l.GetNode(), l.GetEpoch(), l.GetState(), alive, expires, show.When(l.GetAcquiredAt())}
		if showsHistory {
			cells = append(cells, show.When(l.GetEndedAt()), l.GetEndReason())
			cells = withHistoryCells(l, cells...)
		}
		origins.writeRow(g, l.GetOrigin(), cells...)
	}
}

// isOperatorHolder reports whether the holder is an operator who reconciles the scope. Such a
// lease has no node and no heartbeat, and ends at a fixed time.
func isOperatorHolder(h *pb.Holder) bool { return h.GetKind() == string(lease.HolderPerson) }

// isPipelineHolder reports whether the lease is a keep. It has no node and no heartbeat either.
func isPipelineHolder(h *pb.Holder) bool { return h.GetKind() == string(lease.HolderPipeline) }

// formatUnknownEffectCount is the cell for the effects with an unknown outcome that an ended lease has left.
// Only a complete report of its node makes that a number.
func formatUnknownEffectCount(l *pb.Lease) string {
	switch n := l.GetUnknownEffects(); {
	case l.GetAccounted() || isOperatorHolder(l.GetHolder()) || l.GetEndReason() == string(lease.Unclaimed):
		return fmt.Sprint(n)
	case n > 0:
		return fmt.Sprintf("%d or more", n)
	case l.GetUnsettled():
		return "not known yet"
	}
	return "not reported"
}
