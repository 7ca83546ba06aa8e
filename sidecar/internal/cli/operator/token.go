package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func newTokenCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewParentCommand("token", "Manage join tokens for new nodes")
	cmd.AddCommand(newCreateTokenCommand(a), newListTokensCommand(a), newRevokeTokenCommand(a))
	return cmd
}

func newCreateTokenCommand(a *cli.App) *cobra.Command {
	r := &pb.CreateJoinTokenRequest{}
	var valid time.Duration
	var joinLine bool
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a join token, with which a new sidecar enrols",
		Args:  cmdline.NoArgs,
		Long: "Create a join token and print it. It is a secret, and is not shown again.\n\n" +
			"With --join-line, print a shell line that joins a runner. Run it there as root, and add\n" +
			"--user with the user of your jobs.",
		Example: "  forgeyard token create --tenant acme --uses 2 --join-line",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if valid <= 0 || r.GetUses() <= 0 {
				return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("--valid-for %s, --uses %d: must be above 0", valid, r.GetUses())}
			}
			if cmd.Flags().Changed("node") && len(r.GetNodes()) == 0 { // an unset variable must not make a token for any name
				return &cli.ExitError{Code: cli.ExitUsage, Text: `--node "": must be the name of a node; leave the flag out to allow any name`}
			}
			r.ValidFor = durationpb.New(valid)
			return createToken(cmd.Context(), a, r, joinLine)
		},
	}
	cmd.Flags().BoolVar(&joinLine, "join-line", false, "print a shell line that joins a runner, in place of the bare token")
	cmd.Flags().StringSliceVar(&r.Tenants, "tenant", nil, "tenants of the node, separated by commas (required)")
	cmd.Flags().StringSliceVar(&r.Nodes, "node", nil, "names that the nodes may have, separated by commas, with * as a wildcard (default: any)")
	cmd.Flags().Int32Var(&r.Uses, "uses", 1, "number of nodes that may join with it")
	cmd.Flags().DurationVar(&valid, "valid-for", time.Hour, "how long it is valid")
	_ = cmd.MarkFlagRequired("tenant")
	return cmd
}

func createToken(ctx context.Context, a *cli.App, r *pb.CreateJoinTokenRequest, joinLine bool) error {
	if joinLine && a.Output != cli.TableFormat {
		return cmdline.Usagef("--join-line prints a shell line, and no %s: leave it out, and read the fields token and endpoint", a.Output)
	}
	return a.Authority(func(c pb.ConcurrencyServiceClient) error {
		created, err := c.CreateJoinToken(ctx, r)
		if err != nil {
			return err
		}
		if !joinLine {
			return a.Print(created, func(g *show.Grid) { g.Line("%s", created.GetToken()) })
		}
		if err := checkJoinEndpoint(created.GetEndpoint()); err != nil {
			// Nobody has seen the token, so it does no harm if it stays until it expires.
			_, _ = c.RevokeJoinToken(ctx, &pb.RevokeJoinTokenRequest{Fingerprint: created.GetFingerprint()})
			return err
		}
		if len(created.GetEndpoint().GetHosts()) == 0 {
			a.Say("the authority's certificate has no name for other machines, so this line works only on its own. " +
				"To add one, run `forgeyard-authority ca renew-server --host NAME` with -c, and restart the authority")
		}
		return a.Print(created, func(g *show.Grid) { g.Line("%s", formatJoinLine(created)) })
	})
}

func checkJoinEndpoint(e *pb.JoinEndpoint) error {
	const instead = "leave out --join-line, and give the token to `forgeyard-sidecar init` with --authority and --ca-file"
	if e.GetCaFingerprint() == "" {
		return errors.New("the authority does not have the CA of its server certificate, so a runner could not verify it. " +
			"Append that CA to the file tls.certificate and restart the authority, or " + instead)
	}
	return nil
}

// formatJoinLine passes the token with echo, a builtin of the shell, so that no list of processes shows it.
func formatJoinLine(created *pb.CreateJoinTokenResponse) string {
	e := created.GetEndpoint()
	words := []string{"forgeyard-sidecar", "init", "--authority", cmp.Or(strings.Join(e.GetHosts(), ","), "localhost")}
	if ports := fmt.Sprintf("%d,%d", e.GetNodePort(), e.GetOperatorPort()); ports != "7400,7401" {
		words = append(words, "--ports", ports)
	}
	words = append(words, "--ca-fingerprint", e.GetCaFingerprint())
	return defaultpath.CommandLine("echo", created.GetToken()) + " | " + defaultpath.CommandLine(words...) + " " + defaultpath.CatchAllFlag + " --start"
}

func newListTokensCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List join tokens by fingerprint, also recently used and expired ones"}
	return makeListCommand(a, cmd, "tokens", &pb.ListJoinTokensRequest{}, pb.ConcurrencyServiceClient.ListJoinTokens, writeTokenRows)
}

func writeTokenRows(g *show.Grid, list *pb.ListJoinTokensResponse) {
	g.Header("FINGERPRINT", "TENANTS", "USES LEFT", "OF", "EXPIRES", "MADE BY", "MADE")
	for _, t := range list.GetTokens() {
		g.Row(t.GetFingerprint(), strings.Join(t.GetTenants(), ","), t.GetUsesLeft(), show.Number(t.GetUses()), show.When(t.GetExpiresAt()), t.GetMadeBy(), show.When(t.GetMadeAt()))
	}
}

func newRevokeTokenCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke <fingerprint>",
		Short: "Revoke a join token; nodes that joined with it stay",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				r, err := c.RevokeJoinToken(cmd.Context(), &pb.RevokeJoinTokenRequest{Fingerprint: args[0]})
				if err != nil {
					return err
				}
				return a.Print(r, func(g *show.Grid) { g.Line("%s is revoked", args[0]) })
			})
		},
	}
}
