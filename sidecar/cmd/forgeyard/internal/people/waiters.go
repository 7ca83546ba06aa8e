package people

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func waitersCommand(a *cli.App) *cobra.Command {
	r := &pb.ListWaitersRequest{}
	cmd := &cobra.Command{Use: "waiters", Short: "List the waiting requests in the order of the queue", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				list, err := c.ListWaiters(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(list, func(g *show.Grid) { waiterRows(g, list.GetWaiters()) })
			})
		}}
	cmd.Flags().StringVar(&r.Scope, "scope", "", "only this scope, with positions")
	cmd.Flags().StringVar(&r.Node, "node", "", "only this node")
	cmd.Flags().BoolVar(&r.Ended, "ended", false, "include requests that have left the queue")
	cmd.Flags().Int32Var(&r.Limit, "limit", 0, "maximum number of requests (0: 1000)")
	return cmd
}

func waiterRows(g *show.Grid, waiters []*pb.Waiting) {
	g.Row("POS", "SCOPES", "HOLDER", "NODE", "MODE", "PRIORITY", "SINCE", "GIVES UP IN", "STATE", "REQUEST")
	for _, w := range waiters {
		g.Row(show.Number(w.GetPosition()), strings.Join(w.GetScopes(), " + "), show.Holder(w.GetHolder()), w.GetNode(), w.GetMode(), w.GetPriority(),
			show.When(w.GetSince()), show.Span(w.GetWaitRemaining()), waitingState(w), w.GetRequest())
	}
}

// waitingState says how a request stands, with the reason.
func waitingState(w *pb.Waiting) string {
	switch {
	case w.GetParked() != "":
		return "parked: " + w.GetParked()
	case w.GetReason() != "":
		return fmt.Sprintf("%s: %s", w.GetReason(), w.GetDetail())
	}
	return w.GetState()
}
