package operator

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// ConcurrencyCommand returns `forgeyard concurrency`.
func ConcurrencyCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewParentCommand("concurrency", "Inspect and manage leases, queues and reservations")
	cli.AddCommandGroup(cmd, "Inspect", newDoctorCommand(a), newStatusCommand(a), newLeasesCommand(a), newWaitersCommand(a), newExplainCommand(a), newNodesCommand(a), newEffectsCommand(a), newIdempotencyCommand(a), newAuditCommand(a))
	cli.AddCommandGroup(cmd, "Before a run", newPreviewCommand(a), newGroupCommand(a))
	cli.AddCommandGroup(cmd, "Reserve and close scopes", newReservationCommands(a)...)
	cli.AddCommandGroup(cmd, "End leases and reopen scopes", newForceReleaseCommand(a), newBlockedCommand(a), newReopenCommand(a), newEvidenceCommand(a), newReconcileCommand(a), newResolveCommand(a), newLowerOrdinalCommand(a))
	cli.AddCommandGroup(cmd, "Change a queue", newPrioritizeCommand(a))
	for _, path := range []string{
		"explain", "preview", "reserve", "freeze", "drain", "unfreeze", "undrain", "reservations renew", "reservations release", "idempotency resolve",
		"force-release", "reopen", "evidence", "reconcile", "resolve", "lower-ordinal", "prioritize",
	} {
		cli.FindsOwner(findSubcommand(cmd, path))
	}
	for _, path := range []string{"leases", "waiters", "nodes", "effects", "idempotency", "reservations", "blocked"} {
		cli.ListsAnySite(findSubcommand(cmd, path))
	}
	return cmd
}

// findSubcommand returns the command with these words below parent. It panics if there is none.
func findSubcommand(parent *cobra.Command, path string) *cobra.Command {
	for name := range strings.FieldsSeq(path) {
		all := parent.Commands()
		parent = all[slices.IndexFunc(all, func(c *cobra.Command) bool { return c.Name() == name })]
	}
	return parent
}

func newStatusCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "status", Short: "Show the state of the authority", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				r, err := c.GetStatus(cmd.Context(), &pb.GetStatusRequest{})
				if err != nil {
					return err
				}
				return a.Print(r, func(g *show.Grid) {
					g.Row("authority", r.GetAuthorityId())
					g.Row("software", r.GetSoftware())
					g.Row("store", r.GetStore())
					g.Row("generation", r.GetGeneration())
					g.Row("nodes connected", r.GetNodesConnected())
					g.Row("sessions alive", r.GetSessionsAlive())
					g.Row("leases live", r.GetLeasesLive())
					g.Row("leases draining", r.GetLeasesDraining())
					g.Row("scopes closed", r.GetScopesBlocked())
					g.Row("time pause", show.Yes(r.GetTimePause(), "yes, for "+show.Span(r.GetTimePauseRemaining()), "no"))
				})
			})
		}}
}
