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

// AddCommands adds the operators' commands to the program, by task. They also stay below
// `concurrency`, where a usage error keeps its released exit code.
func AddCommands(a *cli.App, root *cobra.Command) {
	for _, c := range addTaskGroups(a, root) {
		cmdline.StrictUsage(c)
	}
	prefix := cli.NewParentCommand("concurrency", "Optional prefix of the operator commands, such as leases and explain")
	addTaskGroups(a, prefix)
	root.AddCommand(prefix)
	cmdline.AddCommandGroup(root, inspectGroup, newScopesCommand(a), newDevicesCommand(a))
	cmdline.AddCommandGroup(root, nodesGroup, newTokenCommand(a))
}

// Titles in the help that have commands with and without the prefix.
const (
	inspectGroup = "Inspect"
	nodesGroup   = "Manage nodes"
)

// addTaskGroups adds the commands that have both spellings, and returns them.
func addTaskGroups(a *cli.App, parent *cobra.Command) (added []*cobra.Command) {
	add := func(title string, commands ...*cobra.Command) {
		cmdline.AddCommandGroup(parent, title, commands...)
		added = append(added, commands...)
	}
	add(inspectGroup, newDoctorCommand(a), newStatusCommand(a), newLeasesCommand(a), newWaitersCommand(a), newExplainCommand(a),
		newEffectsCommand(a), newIdempotencyCommand(a), newAuditCommand(a), newPreviewCommand(a), newGroupCommand(a))
	add("Unblock a scope or a queue", newForceReleaseCommand(a), newBlockedCommand(a), newReopenCommand(a), newEvidenceCommand(a),
		newReconcileCommand(a), newResolveCommand(a), newLowerOrdinalCommand(a), newPrioritizeCommand(a))
	add("Reserve, freeze and drain", newReservationCommands(a)...)
	add(nodesGroup, newNodesCommand(a))
	for _, path := range []string{
		"explain", "preview", "reserve", "freeze", "drain", "unfreeze", "undrain", "reservations renew", "reservations release", "idempotency resolve",
		"force-release", "reopen", "evidence", "reconcile", "resolve", "lower-ordinal", "prioritize",
	} {
		cli.FindsOwner(findSubcommand(parent, path))
	}
	for _, path := range []string{"leases", "waiters", "nodes", "effects", "idempotency", "reservations", "blocked"} {
		cli.ListsAnySite(findSubcommand(parent, path))
	}
	return added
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
	return &cobra.Command{Use: "status", Short: "Show the status of the authority", Args: cmdline.NoArgs,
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
					g.Row("expiry pause", show.Yes(r.GetTimePause(), "yes, for "+show.Span(r.GetTimePauseRemaining()), "no"))
				})
			})
		}}
}
