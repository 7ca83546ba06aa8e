package operator

import (
	"fmt"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func newPreviewCommand(a *cli.App) *cobra.Command {
	r := &pb.PreviewRequest{}
	cmd := &cobra.Command{Use: "preview <scope>...", Short: "Show the policy that a request would get, and the rules that set it", Args: cobra.MinimumNArgs(1),
		Example: "  forgeyard preview acme/environment:prod --operation rollback",
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Scopes = args
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				answer, err := c.Preview(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(answer, func(g *show.Grid) { writePreview(g, answer) })
			})
		}}
	cmd.Flags().StringVar(&r.Operation, "operation", "", "kind of operation, for example rollback")
	cmd.Flags().StringVar(&r.Mode, "mode", "", lease.ModeNames()+"; empty: the mode of the policy")
	cmd.Flags().Int32Var(&r.Priority, "priority", 0, "higher priorities are served earlier")
	return cmd
}

func writePreview(g *show.Grid, r *pb.PreviewResponse) {
	unsupersedable := show.Yes(r.GetReplaceable(), "a newer request may replace it while it waits", "never superseded")
	g.Line("mode %s, waits up to %s, %s (policy version %d)", r.GetMode(), show.Span(r.GetMaxWait()),
		show.Yes(r.GetSupersedable(), "a newer request may replace it", unsupersedable), r.GetPolicyVersion())
	for _, d := range r.GetDecisions() {
		need := d.GetRequirement()
		if d.GetOf() > 0 {
			need = fmt.Sprintf("%s, %d of %d", need, d.GetUnits(), d.GetOf())
		}
		g.Line("\n%s", d.GetScope())
		why := d.GetWhy()
		g.Row("  requirement", need, why["requirement"])
		g.Row("  mode", d.GetMode(), why["mode"])
		g.Row("  supersedable", show.Yes(d.GetSupersedable(), "yes", "no"), why["supersedable"])
		g.Row("  priority", fmt.Sprintf("0 to %d", d.GetMaxPriority()), why["max_priority"])
		g.Row("  wait", "up to "+show.Span(d.GetMaxWait()), why["wait_timeout"])
		if from, set := why["confine"]; set {
			g.Row("  confine", "required", from)
		}
		if from, set := why["pass_for"]; set {
			g.Row("  pass_for", show.Span(d.GetPassFor()), from)
		}
	}
}
