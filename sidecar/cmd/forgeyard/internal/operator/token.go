package operator

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func newTokenCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewParentCommand("token", "Manage join tokens for new nodes")
	cmd.AddCommand(newCreateTokenCommand(a), newListTokensCommand(a), newRevokeTokenCommand(a))
	return cmd
}

func newCreateTokenCommand(a *cli.App) *cobra.Command {
	r := &pb.CreateJoinTokenRequest{}
	var valid time.Duration
	cmd := &cobra.Command{
		Use: "create", Short: "Create a join token, with which a new sidecar enrols", Args: cmdline.NoArgs,
		Long: "Create a join token and print it. It is a secret, and is not shown again.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if valid <= 0 || r.GetUses() <= 0 {
				return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("--valid-for %s, --uses %d: must be above 0", valid, r.GetUses())}
			}
			if cmd.Flags().Changed("node") && len(r.GetNodes()) == 0 { // an unset variable must not make a token for any name
				return &cli.ExitError{Code: cli.ExitUsage, Text: `--node "": must be the name of a node; leave the flag out to allow any name`}
			}
			r.ValidFor = durationpb.New(valid)
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				answer, err := c.CreateJoinToken(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(answer, func(g *show.Grid) { g.Line("%s", answer.GetToken()) })
			})
		},
	}
	cmd.Flags().StringSliceVar(&r.Tenants, "tenant", nil, "tenants of the node, separated by commas (required)")
	cmd.Flags().StringSliceVar(&r.Nodes, "node", nil, "names that the nodes may have, separated by commas, with * as a wildcard (default: any)")
	cmd.Flags().Int32Var(&r.Uses, "uses", 1, "number of nodes that may join with it")
	cmd.Flags().DurationVar(&valid, "valid-for", time.Hour, "how long it is valid")
	_ = cmd.MarkFlagRequired("tenant")
	return cmd
}

func newListTokensCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List join tokens by fingerprint, also recently used and expired ones"}
	return makeListCommand(a, cmd, "tokens", &pb.ListJoinTokensRequest{}, pb.ConcurrencyServiceClient.ListJoinTokens, writeTokenRows)
}

func writeTokenRows(g *show.Grid, list *pb.ListJoinTokensResponse) {
	g.Row("FINGERPRINT", "TENANTS", "USES LEFT", "OF", "EXPIRES", "MADE BY", "MADE")
	for _, t := range list.GetTokens() {
		g.Row(t.GetFingerprint(), strings.Join(t.GetTenants(), ","), t.GetUsesLeft(), show.Number(t.GetUses()), show.When(t.GetExpiresAt()), t.GetMadeBy(), show.When(t.GetMadeAt()))
	}
}

func newRevokeTokenCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "revoke <fingerprint>", Short: "Revoke a join token; nodes that joined with it stay", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				r, err := c.RevokeJoinToken(cmd.Context(), &pb.RevokeJoinTokenRequest{Fingerprint: args[0]})
				if err != nil {
					return err
				}
				return a.Print(r, func(g *show.Grid) { g.Line("%s is revoked", args[0]) })
			})
		}}
}
