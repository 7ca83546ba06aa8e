package operator

import (
	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func newLowerOrdinalCommand(a *cli.App) *cobra.Command {
	r := &pb.LowerOrdinalRequest{}
	cmd := &cobra.Command{
		Use: "lower-ordinal <scope>", Short: "Correct the highest successful ordinal (build number) of a scope",
		Long: "After a run with --ordinal has succeeded, runs with a lower ordinal are rejected as\n" +
			"outdated, except rollbacks. This command lowers that number after a mistyped\n" +
			"--ordinal, so that runs with smaller ordinals are accepted again. The current\n" +
			"holder keeps its lease, and its ordinal counts when it succeeds.",
		Example: "  forgeyard lower-ordinal acme/environment:prod --from 20261217 --to 412 --reason 'the date instead of the build number'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.CommandId, r.Scope = ulid.Make().String(), args[0]
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				got, err := c.LowerOrdinal(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(got, func(g *show.Grid) { g.Line("%s: %s", r.GetScope(), got.GetAnswer().GetDetail()) })
			})
		},
	}
	cmd.Flags().Uint64Var(&r.From, "from", 0, "highest successful ordinal, as explain shows it (required)")
	r.To = new(uint64)
	cmd.Flags().Uint64Var(r.To, "to", 0, "correct highest ordinal; 0: none has succeeded (required)")
	cmd.Flags().StringVar(&r.Reason, "reason", "", "reason for the audit log (required)")
	for _, name := range []string{"from", "to", "reason"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}
