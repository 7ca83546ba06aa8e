package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// isRequestOrLeaseID reports whether the argument of `explain` names a request or a lease. No scope
// looks like that.
func isRequestOrLeaseID(text string) bool {
	_, err := ulid.ParseStrict(text)
	return err == nil
}

// explainRequestOrLease asks the authority, or the sidecar if the user has no operator's credentials.
func explainRequestOrLease(ctx context.Context, a *cli.App, id string) error {
	return askAuthorityOrSidecar(a,
		func(conn grpc.ClientConnInterface) error {
			return printRequest(ctx, a, conn, id)
		},
		func(conn grpc.ClientConnInterface) error { return explainIDAtSidecar(ctx, a, conn, id) })
}

func printRequest(ctx context.Context, a *cli.App, conn grpc.ClientConnInterface, id string) error {
	x, err := pb.NewRequestServiceClient(conn).Explain(ctx, &pb.ExplainRequest{Id: id})
	if err != nil {
		return err
	}
	return a.Print(x, func(g *show.Grid) { writeRequestLines(g, x) })
}

// explainIDAtSidecar finds the lease of another node only in the evidence of a scope that it keeps blocked.
func explainIDAtSidecar(ctx context.Context, a *cli.App, conn grpc.ClientConnInterface, id string) error {
	bounded, cancel := context.WithTimeout(ctx, sidecarTimeout)
	defer cancel()
	notOfNode := printRequest(bounded, a, conn, id)
	if notOfNode == nil || !slices.Contains([]codes.Code{codes.InvalidArgument, codes.Internal}, status.Code(notOfNode)) {
		return notOfNode
	}
	e, err := newSidecarClient(conn).findBlockOfLease(ctx, id)
	if e == nil {
		return cmp.Or(err, notOfNode)
	}
	return printEvidenceAsExplanation(a, e)
}

func writeRequestLines(g *show.Grid, x *pb.ExplainResponse) {
	job, scopes := x.GetJob(), strings.Join(x.GetScopes(), " + ")
	switch x.GetState() {
	case "lease":
		g.Line("%s was granted %s at %s", formatJob(job), scopes, show.When(x.GetAt()))
	case "granted":
		g.Line("%s asked for %s at %s", formatJob(job), scopes, show.When(job.GetSince()))
		g.Line("  granted at %s", show.When(x.GetAt()))
	case "waiting":
		g.Line("%s waits for %s since %s", formatJob(job), scopes, show.When(job.GetSince()))
		g.Line("  position %d with priority %d; it gives up at %s", x.GetPosition(), job.GetPriority(), show.When(x.GetWaitUntil()))
		if s, _ := scope.Parse(scopes); device.IsQueue(s) && x.GetReason() == "" {
			g.Line("  %s", x.GetDetail())
		} else if x.GetDetail() != "" {
			g.Line("  others may pass it: %s", strings.TrimPrefix(x.GetReason()+": "+x.GetDetail(), ": "))
		}
		if sentences := x.GetForecast(); len(sentences) > 0 {
			g.Line("  forecast: %s", strings.Join(sentences, " "))
		}
	default:
		g.Line("%s asked for %s at %s", formatJob(job), scopes, show.When(job.GetSince()))
		g.Line("  %s at %s: %s", x.GetState(), show.When(x.GetAt()), strings.TrimSuffix(x.GetReason()+": "+x.GetDetail(), ": "))
	}
	if x.GetQueued() > 0 {
		g.Line("  other requests in the queue of %s: %d", x.GetScope(), x.GetQueued())
	}
	for _, l := range x.GetLeases() {
		g.Line("  lease %s of %s with epoch %d %s", l.GetId(), l.GetScope(), l.GetEpoch(), formatLeaseState(l))
		if work := describeWork(l); work != "" {
			g.Line("  its work: %s", work)
		}
		if l.GetUnsettled() {
			g.Line("  it keeps the scope closed. %s", lease.AdviseAtBlock(l.GetScope()))
		}
	}
	if p := x.GetPicture(); len(p.GetBlockers()) > 0 {
		g.Line("\n%s %s", show.Holder(job.GetHolder()), show.Yes(x.GetState() == "waiting", "waits for", "had to wait for"))
		writeWaitTree(g, p, "")
	}
	switch s, err := scope.Parse(x.GetScope()); {
	case err != nil: // it has none
	case device.IsQueue(s):
		g.Line("\nAn operator sees the current state of the devices with:\n  forgeyard devices")
	case x.GetReason() == string(lease.ScopeBlocked), x.GetReason() == string(lease.ScopeQuarantined):
		g.Line("\nSee what to check, and how to reopen the scope, with:\n  forgeyard blocked --scope %s", x.GetScope())
	default:
		g.Line("\nAn operator sees the current state of the scope with:\n  forgeyard explain %s", x.GetScope())
	}
}

func formatLeaseState(l *pb.Lease) string {
	if l.GetState() != string(lease.Ended) {
		return "is " + l.GetState()
	}
	return strings.TrimSuffix(fmt.Sprintf("ended at %s: %s: %s", show.When(l.GetEndedAt()), formatEndReason(l), l.GetEndDetail()), ": ")
}

func formatJob(j *pb.Job) string {
	text := lease.MarkShared(show.Holder(j.GetHolder()), j.GetShared())
	if j.GetNode() != "" {
		text += " on " + j.GetNode()
	}
	if origin := wire.FromOrigin(j.GetOrigin()).String(); origin != "" {
		text += " (" + origin + ")"
	}
	return text
}

// writeWaitTree draws a tree in which each job waits for the ones below it.
func writeWaitTree(g *show.Grid, p *pb.Picture, indent string) {
	for i, b := range p.GetBlockers() {
		last := i == len(p.GetBlockers())-1 && p.GetMore() == 0
		g.Line("%s%s %s", indent, show.Yes(last, "└─", "├─"), formatBlocker(b))
		writeWaitTree(g, b.GetWaitsFor(), indent+show.Yes(last, "   ", "│  "))
	}
	if p.GetMore() > 0 {
		g.Line("%s└─ at least %d more", indent, p.GetMore())
	}
}

func formatBlocker(b *pb.Blocker) string {
	job, since := formatJob(b.GetJob()), show.When(b.GetJob().GetSince())
	cycle := show.Yes(b.GetCycle(), "  <- the same operation as at the top: a deadlock", "")
	switch refusal.Relation(b.GetRelation()) {
	case refusal.Holds:
		return fmt.Sprintf("%s, holder of %s since %s%s", job, b.GetScope(), since, cycle)
	case refusal.Ahead:
		return fmt.Sprintf("%s, ahead in the queue of %s with priority %d, request %s%s", job, b.GetScope(), b.GetJob().GetPriority(), b.GetJob().GetRequest(), cycle)
	case refusal.Replaces:
		return fmt.Sprintf("%s, the newer request for %s, which took its place", job, b.GetScope())
	default:
		return "jobs on a scope that you cannot see"
	}
}

func newPrioritizeCommand(a *cli.App) *cobra.Command {
	r := &pb.PrioritizeRequest{Priority: new(int32)}
	cmd := &cobra.Command{
		Use:   "prioritize <request>",
		Short: "Change the priority of a waiting request",
		Args:  cobra.ExactArgs(1),
		Long: "The request moves to the position that it would have had with this priority, in all of\n" +
			"its queues. No holder is affected. `forgeyard waiters` lists the requests.",
		Example: "  forgeyard prioritize 01JFX3T6Z8Q5N2M7K4B9D0C1EA --priority 63 --reason 'the login is broken'",
		RunE: func(cmd *cobra.Command, args []string) error {
			r.CommandId, r.Id = ulid.Make().String(), args[0]
			return a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
				requests := pb.NewRequestServiceClient(conn)
				got, err := requests.Prioritize(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(got, func(g *show.Grid) {
					g.Line("%s", got.GetAnswer().GetDetail())
					if x, err := requests.Explain(cmd.Context(), &pb.ExplainRequest{Id: r.GetId()}); err == nil { // it needs the role read
						writeRequestLines(g, x)
					}
				})
			})
		},
	}
	cmd.Flags().Int32Var(r.Priority, "priority", 0, fmt.Sprintf("new priority, 0 to %d; higher goes first (required)", waitqueue.MaxPriority))
	cmd.Flags().StringVar(&r.Reason, "reason", "", "reason for the audit log (required)")
	_ = cmd.MarkFlagRequired("priority")
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

func newWaitersCommand(a *cli.App) *cobra.Command {
	r := &pb.ListWaitersRequest{}
	cmd := &cobra.Command{
		Use:   "waiters",
		Short: "List the waiting requests in the order of the queue",
		Long: "List the waiting requests in the order in which they are served. POS is the position in\n" +
			"the queue of --scope. Without that flag it is the position in the queue in which the\n" +
			"request is furthest back. A parked request keeps its position, and lets others pass.",
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", scopeFilterHelp)
	cmd.Flags().StringVar(&r.Tenant, "tenant", "", tenantFilterHelp)
	cmd.Flags().StringVar(&r.Node, "node", "", "only this node")
	cmd.Flags().StringVar(&r.State, "state", "", "only this state: waiting, parked, granted or left")
	cli.CompleteWords(cmd, "state", "waiting", "parked", "granted", "left")
	cmd.Flags().StringVar(&r.Holder, "holder", "", holderFilterHelp)
	cmd.Flags().StringVarP(&r.Q, "search", "q", "", searchFilterHelp)
	cmd.Flags().BoolVar(&r.Ended, "ended", false, "include requests that have left the queue"+endedLimitHelp)
	var origins originColumns
	origins.addFlag(cmd)
	return makeListCommand(a, cmd, "requests", r, pb.ConcurrencyServiceClient.ListWaiters,
		func(g *show.Grid, list *pb.ListWaitersResponse) { writeWaiterRows(g, list.GetWaiters(), origins) })
}

func writeWaiterRows(g *show.Grid, waiters []*pb.Waiting, origins originColumns) {
	titles := []any{"POS", "SCOPES", "HOLDER", "NODE", "MODE", "PRIORITY", "SINCE", "GIVES UP IN", "STATE", "REQUEST"}
	g.Header(origins.withTitles(titles)...)
	for _, w := range waiters {
		givesUp := show.Yes(w.GetState() == string(waitqueue.Waiting), show.Span(w.GetWaitRemaining()), "")
		cells := []any{
			show.Number(w.GetPosition()), formatWanted(w), show.Holder(w.GetHolder()), w.GetNode(), w.GetMode(), w.GetPriority(),
			show.When(w.GetSince()), givesUp, formatWaiterState(w), w.GetRequest(),
		}
		g.Row(origins.withCells(cells, w.GetOrigin(), w.GetShared())...)
		origins.writeJob(g, w.GetOrigin())
	}
}

// formatWanted returns the scopes of a request, with the labels of the devices that it waits for.
func formatWanted(w *pb.Waiting) string {
	return strings.TrimSpace(strings.Join(w.GetScopes(), " + ") + " " + strings.Join(w.GetAny(), " + "))
}

// formatWaiterState returns the state of a request, with the reason.
func formatWaiterState(w *pb.Waiting) string {
	switch {
	case w.GetParked() != "":
		return "parked: " + w.GetParked()
	case w.GetReason() != "":
		return fmt.Sprintf("%s: %s", w.GetReason(), w.GetDetail())
	}
	return w.GetState()
}
