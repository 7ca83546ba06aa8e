package operator

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// maxNamedNodes is how many nodes a message names.
const maxNamedNodes = 5

func newEffectsCommand(a *cli.App) *cobra.Command {
	r := &pb.ListEffectsRequest{}
	cmd := &cobra.Command{Use: "effects", Short: "List effects: the writes to providers that the sidecars have recorded", Args: cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				list, err := cli.ReadPages(cmd.Context(), cli.Pages{SizeField: "page_size"}, r, c.ListEffects)
				if err != nil {
					return err
				}
				if cli.Empty(list) {
					defer warnOfUnusedScope(a, cmd, c, r.GetScope())
				}
				return printEffects(a, list)
			})
		}}
	cmd.Flags().StringVar(&r.Scope, "scope", "", "only this scope")
	cmd.Flags().StringVar(&r.Node, "node", "", "only this node")
	cmd.Flags().StringVar(&r.State, "state", "", "only this state: planned, started, succeeded, failed, unknown or reconciled")
	cmd.Flags().Int32Var(&r.Limit, "limit", 0, "maximum number of effects of each node, at most 1000 (0: 100)")
	return cmd
}

func printEffects(a *cli.App, list *pb.ListEffectsResponse) error {
	for _, nodes := range []*[]string{&list.UnreachableNodes, &list.CutNodes} { // every page names them
		*nodes = slices.Compact(slices.Sorted(slices.Values(*nodes)))
	}
	err := a.Print(list, func(g *show.Grid) {
		writeEffectRows(g, list.GetEffects())
		for _, n := range list.GetUnreachableNodes() {
			g.Line("node %s did not respond; its effects are missing from this list", n)
		}
	})
	if cut := list.GetCutNodes(); len(cut) > 0 {
		a.Say("older effects are missing from the nodes %s%s; raise --limit, at most to 1000, or use --scope or --state",
			strings.Join(cut[:min(len(cut), maxNamedNodes)], ", "), show.Yes(len(cut) > maxNamedNodes, " and others", ""))
	}
	return err
}

func writeEffectRows(g *show.Grid, effects []*pb.Effect) {
	g.Row("EFFECT", "SCOPE", "EPOCH", "NODE", "PROVIDER", "OPERATION", "STATE", "REASON", "STATUS", "STARTED")
	for _, e := range effects {
		g.Row(e.GetId(), e.GetScope(), e.GetEpoch(), e.GetNode(), e.GetProvider(), e.GetOperation(), e.GetState(), e.GetReason(), show.Number(e.GetStatus()), show.When(e.GetStartedAt()))
	}
}
