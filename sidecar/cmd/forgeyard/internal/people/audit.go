package people

import (
	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func auditCommand(a *cli.App) *cobra.Command {
	r := &pb.ListAuditRequest{}
	cmd := &cobra.Command{Use: "audit [scope]", Short: "Show the audit log of a scope or an attempt; without an argument, that of nodes and join tokens", Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				r.Scope = args[0]
			}
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				list, err := c.ListAudit(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(list, func(g *show.Grid) {
					g.Row("AT", "ACTOR", "ACTION", "NODE", "EPOCH", "REASON")
					for _, e := range list.GetEntries() {
						g.Row(show.When(e.GetAt()), e.GetActor(), e.GetAction(), e.GetNode(), epochText(e.GetEpoch()), e.GetReason())
					}
				})
			})
		}}
	cmd.Flags().Int32Var(&r.Limit, "limit", 0, "maximum number of entries, newest first (0: 100)")
	return cmd
}

// epochText returns an empty cell for an entry about a node, which has no epoch.
func epochText(e uint64) any {
	if e == 0 {
		return ""
	}
	return e
}
