package operator

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func newWaitersCommand(a *cli.App) *cobra.Command {
	r := &pb.ListWaitersRequest{}
	cmd := &cobra.Command{
		Use: "waiters", Short: "List the waiting requests in the order of the queue",
		Long: "List the waiting requests in the order in which they are served. POS is the position in\n" +
			"the queue of --scope. Without that flag it is the position in the queue in which the\n" +
			"request is furthest back. A parked request keeps its position, and lets others pass.",
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", scopeFilterHelp)
	cmd.Flags().StringVar(&r.Tenant, "tenant", "", tenantFilterHelp)
	cmd.Flags().StringVar(&r.Node, "node", "", "only this node")
	cmd.Flags().StringVar(&r.State, "state", "", "only this state: waiting, parked, granted or left")
	cmd.Flags().StringVar(&r.Holder, "holder", "", holderFilterHelp)
	cmd.Flags().StringVarP(&r.Q, "search", "q", "", searchFilterHelp)
	cmd.Flags().BoolVar(&r.Ended, "ended", false, "include requests that have left the queue")
	var origins originColumns
	origins.addFlag(cmd)
	return makeListCommand(a, cmd, "requests", r, pb.ConcurrencyServiceClient.ListWaiters,
		func(g *show.Grid, list *pb.ListWaitersResponse) { writeWaiterRows(g, list.GetWaiters(), origins) })
}

func writeWaiterRows(g *show.Grid, waiters []*pb.Waiting, origins originColumns) {
	origins.writeHeader(g, "POS", "SCOPES", "HOLDER", "NODE", "MODE", "PRIORITY", "SINCE", "GIVES UP IN", "STATE", "REQUEST")
	for _, w := range waiters {
		givesUp := show.Yes(w.GetState() == string(waitqueue.Waiting), show.Span(w.GetWaitRemaining()), "")
		origins.writeRow(g, w.GetOrigin(), show.Number(w.GetPosition()), formatWanted(w), show.Holder(w.GetHolder()), w.GetNode(), w.GetMode(), w.GetPriority(),
			show.When(w.GetSince()), givesUp, formatWaiterState(w), w.GetRequest())
	}
}

// formatWanted returns the scopes of a request, with the labels of the devices that it waits for.
func formatWanted(w *pb.Waiting) string {
	return strings.TrimSpace(strings.Join(w.GetScopes(), " + ") + " " + strings.Join(w.GetAny(), " + "))
}

// formatWaiterState returns the state of a request, with the reason.
func formatWaiterState(w *pb.Waiting) string {
	switch {
	case w.GetParked() != "":
		return "parked: " + w.GetParked()
	case w.GetReason() != "":
		return fmt.Sprintf("%s: %s", w.GetReason(), w.GetDetail())
	}
	return w.GetState()
}
