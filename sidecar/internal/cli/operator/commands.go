package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/workflowgroup"
)

// AddCommands adds the operators' commands to the program, by task. They also stay below
// `concurrency`.
func AddCommands(a *cli.App, root *cobra.Command) {
	addTaskGroups(a, root)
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

// addTaskGroups adds the commands that have both spellings.
func addTaskGroups(a *cli.App, parent *cobra.Command) {
	add := func(title string, commands ...*cobra.Command) {
		cmdline.AddCommandGroup(parent, title, commands...)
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
	return &cobra.Command{
		Use:   "status",
		Short: "Show the status of the authority",
		Args:  cmdline.NoArgs,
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
					if text := describeRecovery(r); text != "" {
						g.Row("recovery", text)
					}
					g.Row("expiry pause", show.Yes(r.GetTimePause(), "yes, for "+show.Span(r.GetTimePauseRemaining()), "no"))
				})
			})
		},
	}
}

// newGroupCommand makes the scope from its arguments. It needs neither the authority nor
// the sidecar.
func newGroupCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "group <tenant> <type>=<value>...",
		Short: "Print the scope of a workflow group",
		Args:  cobra.MinimumNArgs(2),
		Long: "Print the scope of the workflow group for a project, environment, component or\n" +
			"branch, or for types of your own. The order of the arguments does not matter.",
		Example: `  forgeyard run --scope "$(forgeyard group acme project=shop branch=$BRANCH)" -- make test`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var parts []workflowgroup.Part
			for i, text := range args[1:] {
				typ, value, ok := strings.Cut(text, "=")
				if !ok { // it may be a secret: say where it is, not what
					return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("argument %d: must read type=value, for example project=shop", i+2)}
				}
				parts = append(parts, workflowgroup.Part{Type: workflowgroup.Type(typ), Value: value})
			}
			s, err := workflowgroup.Group(args[0], parts...)
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			return a.PrintScope(s)
		},
	}
}

// listMethod is a list method of the client's interface.
type listMethod[Q proto.Message, R cli.Page] func(pb.ConcurrencyServiceClient, context.Context, Q, ...grpc.CallOption) (R, error)

// makeListCommand makes cmd print all pages of a list. rows names its rows in the plural.
func makeListCommand[Q proto.Message, R cli.Page](a *cli.App, cmd *cobra.Command, rows string, request Q, method listMethod[Q, R], table func(*show.Grid, R)) *cobra.Command {
	var pages cli.Pages
	pages.Flags(cmd, rows)
	cmd.Args = cmdline.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		isForUser := a.Output == cli.TableFormat && a.WritesToTerminal() // a script can have a terminal too
		if includesEnded(request) && isForUser && !cmd.Flags().Changed("limit") {
			pages.Limit = newestEndedRows
			pages.IsNewest = true
		}
		return a.Authority(func(c pb.ConcurrencyServiceClient) error {
			call := func(ctx context.Context, r Q, _ ...grpc.CallOption) (R, error) { return method(c, ctx, r) }
			list, err := printPages(cmd.Context(), a, pages, request, call, table)
			if err != nil {
				return err
			}
			if cli.Empty(list) {
				warnOfUnusedScope(a, cmd, c, scopeFilterOf(request))
			}
			return nil
		})
	}
	return cmd
}

// printPages prints a list of history as a stream, and any other list at once. It returns the first rows.
func printPages[Q proto.Message, R cli.Page](ctx context.Context, a *cli.App, p cli.Pages, request Q, call cli.ListCall[Q, R], table func(*show.Grid, R)) (R, error) {
	if _, isHistory := any(request).(interface{ GetSkipTotal() bool }); isHistory {
		return cli.PrintHistory(ctx, a, p, request, call, table)
	}
	list, err := cli.ReadPages(ctx, p, request, call)
	if err != nil {
		return list, err
	}
	return list, a.PrintList(p, list, func(g *show.Grid) { table(g, list) })
}

// newestEndedRows is how many rows of a list with --ended a terminal shows without --limit.
const newestEndedRows = 1000

// includesEnded reports whether a request asks for what has ended, by --ended or by --state.
func includesEnded(request proto.Message) bool {
	switch r := request.(type) {
	case *pb.ListLeasesRequest:
		return r.GetEnded() || r.GetState() == string(lease.Ended)
	case *pb.ListWaitersRequest:
		state := waitqueue.State(r.GetState())
		return r.GetEnded() || state == waitqueue.Granted || state == waitqueue.Left
	case *pb.ListReservationsRequest:
		return r.GetEnded()
	}
	return false
}

// scopeFilterOf returns the filter scope of a request, if it has one.
func scopeFilterOf(request proto.Message) string {
	if r, ok := request.(interface{ GetScope() string }); ok {
		return r.GetScope()
	}
	return ""
}

// The help of the filters that several lists have.
const (
	scopeFilterHelp  = "only this scope, or the scopes that match a pattern such as 'acme/environment:eu-*'"
	tenantFilterHelp = "only this tenant"
	holderFilterHelp = "only this holder, such as deployment:web-42, or this kind of holder"
	endedLimitHelp   = "; a table on a terminal has the newest 1000, unless you give --limit"
	searchFilterHelp = "only rows with this text in scope, holder, user, link, node or id; * stands for any characters"
)

// warnOfUnusedScope says when a list is empty because its scope or pattern is not known. It is only
// a hint, so it ignores other errors.
func warnOfUnusedScope(a *cli.App, cmd *cobra.Command, c pb.ConcurrencyServiceClient, filter string) {
	switch {
	case filter == "":
	case strings.Contains(filter, "*"):
		ctx, cancel := context.WithTimeout(cmd.Context(), cli.HintTimeout)
		defer cancel()
		list, err := c.ListLeases(ctx, &pb.ListLeasesRequest{Scope: filter, Ended: true, Limit: 1, SkipTotal: true})
		if err == nil && cli.Empty(list) {
			a.Say("pattern %s: no lease is on record for a scope that matches it and that you can see; check the spelling", filter)
		}
	default:
		if _, err := c.ExplainScope(cmd.Context(), &pb.ExplainScopeRequest{Scope: filter}); status.Code(err) == codes.NotFound {
			a.Say("%s", formatNotFoundWithSuggestions(a, cmd, filter, err))
		}
	}
}

// formatNotFoundWithSuggestions returns the message for a scope that was not found, with known ones
// that are alike.
func formatNotFoundWithSuggestions(a *cli.App, cmd *cobra.Command, mistyped string, notFound error) string {
	text := status.Convert(notFound).Message()
	kind, _, _ := strings.Cut(mistyped, ":")
	known, _ := a.CompleteScopes(cmd, nil, kind+":")
	if close := findSimilarScopes(mistyped, known); len(close) > 0 {
		text += "; did you mean " + strings.Join(close, " or ") + "?"
	}
	return text
}

// minComparedNameLength is the length of the shortest name that is compared: short names are alike by chance.
const minComparedNameLength = 4

// findSimilarScopes returns the scopes that differ from a mistyped one by one character of the name, or by two
// that are swapped.
func findSimilarScopes(mistyped string, known []string) []string {
	var out []string
	own, name, _ := strings.Cut(mistyped, ":")
	for _, scope := range known {
		other, text, _ := strings.Cut(scope, ":")
		if scope != mistyped && own == other && min(len(name), len(text)) >= minComparedNameLength && differByOneTypo(name, text) {
			out = append(out, scope)
		}
	}
	return out
}

// differByOneTypo reports whether two names differ by one typing error. Names that differ by a digit are
// mostly both right, such as those of two previews.
func differByOneTypo(a, b string) bool {
	x, y := []rune(a), []rune(b)
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x, y = x[1:], y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	if strings.ContainsFunc(string(x)+string(y), unicode.IsDigit) {
		return false
	}
	swapped := len(x) == 2 && len(y) == 2 && x[0] == y[1] && x[1] == y[0]
	return swapped || len(x) <= 1 && len(y) <= 1
}

// originColumns says whether a table has the columns of an origin. They are optional, because links are
// long and scripts read the last column.
type originColumns bool

func (w *originColumns) addFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP((*bool)(w), "wide", "w", false, "add who started each job, and the link to its page")
}

// withTitles adds the titles of the cells of withCells.
func (w originColumns) withTitles(titles []any) []any {
	if w {
		titles = append(titles, "BY", "LINK")
	}
	return append(titles, show.SharedTitle)
}

// withCells adds the cells of a holder with this origin.
func (w originColumns) withCells(cells []any, o *pb.Origin, isShared bool) []any {
	if w {
		cells = append(cells, o.GetBy(), o.GetLink())
	}
	return append(cells, show.Shared(isShared))
}

// writeJob names the job below the last row, unless the columns do.
func (w originColumns) writeJob(g *show.Grid, o *pb.Origin) {
	if !w {
		g.Job(o)
	}
}

// writeOriginLines names the job of each waiter that has an origin.
func writeOriginLines(g *show.Grid, waiters []*pb.Waiting) {
	for _, w := range waiters {
		if origin := wire.FromOrigin(w.GetOrigin()).String(); origin != "" {
			g.Line("  the job of %s: %s", show.Holder(w.GetHolder()), origin)
		}
	}
}
