package operator

import (
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// maxNamedHolders is how many holders the row of a scope names.
const maxNamedHolders = 3

func newScopesCommand(a *cli.App) *cobra.Command {
	r := &pb.ListScopesRequest{}
	pages := cli.Pages{Limit: 1000}
	cmd := &cobra.Command{
		Use: "scopes [scope or pattern]", Short: "List all scopes with their state, holder and last grant", Args: cobra.MaximumNArgs(1),
		Long: "List the scopes that were ever granted, by name. The dashboard has the same list, with\n" +
			"charts of waiting, holding and blocked time. Both say held where explain says owned, and\n" +
			"blocked where it says blocked-for-reconciliation.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && r.Scope != "" {
				return cmdline.Usagef("--scope %q: cannot be combined with the argument %q; give only one of them", r.Scope, args[0])
			}
			if len(args) > 0 {
				r.Scope = args[0]
			}
			return a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
				list, err := cli.ReadPages(cmd.Context(), pages, r, pb.NewScopeServiceClient(conn).ListScopes)
				if status.Code(err) == codes.Unimplemented {
					return &ability.OutdatedError{Side: ability.Authority, Unknown: "the list of scopes"}
				}
				if err != nil {
					return err
				}
				return a.PrintList(pages, list, func(g *show.Grid) { writeScopeRows(g, list.GetScopes()) })
			})
		},
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", "only this scope, or those that match a pattern such as 'acme/environment:*'")
	pages.Flags(cmd, "scopes")
	cli.ListsAnySite(cmd)
	return cmd
}

func writeScopeRows(g *show.Grid, scopes []*pb.ListedScope) {
	g.Row("SCOPE", "STATE", "HOLDER", "WAITING", "LAST GRANT")
	for _, s := range scopes {
		g.Row(s.GetScope(), s.GetState(), joinFirstHolders(s.GetHolders()), show.Number(s.GetWaiting()), show.When(s.GetLastGrantedAt()))
	}
}

func joinFirstHolders(holders []*pb.Holder) string {
	var names []string
	for _, h := range holders[:min(len(holders), maxNamedHolders)] {
		names = append(names, show.Holder(h))
	}
	text := strings.Join(names, ", ")
	if more := len(holders) - len(names); more > 0 {
		text += " and " + show.Number(int32(more)) + " more"
	}
	return text
}
