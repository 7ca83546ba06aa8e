package operator

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// auditFlags are the filters of `audit`.
type auditFlags struct {
	since, until, actor, node, search string
	actions                           []string
	onlyOperators                     bool
	pages                             cli.Pages
}

func newAuditCommand(a *cli.App) *cobra.Command {
	f := &auditFlags{pages: cli.Pages{Limit: 100}}
	cmd := &cobra.Command{
		Use:   "audit [scope]",
		Short: "Show the audit log, newest first",
		Long: "The argument is a scope, a pattern such as 'acme/*', or the attempt id of a request with an idempotency key.\n" +
			"With only a filter, the list covers everything that you may read.\n" +
			"With neither, it has the entries about nodes, join tokens and sites.",
		Example: "  forgeyard audit --people --since 'yesterday 18:00'\n" +
			"  forgeyard audit 'acme/environment:*' --action force-released --since monday",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := f.buildRequest(strings.Join(args, ""), time.Now())
			if err != nil {
				return err
			}
			mixed := strings.Contains(r.GetScope(), "*") || (r.GetScope() == "" && proto.Size(r) > 0)
			printPeriod(a, "lines", r.GetSince(), r.GetUntil())
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				jobs := newJobFinder(cmd.Context(), c, &pb.ListLeasesRequest{Scope: r.GetScope(), Node: r.GetNode(), Ended: true})
				table := func(g *show.Grid, list *pb.ListAuditResponse) { writeAuditRows(g, list.GetEntries(), jobs, mixed) }
				list, err := cli.PrintHistory(cmd.Context(), a, f.pages, r, c.ListAudit, table)
				if err != nil {
					return addFilterAdvice(err, r.GetScope() == "" && !mixed)
				}
				f.sayWhatIsMissing(a, list)
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&f.since, "since", "", "only entries from this time on: "+timetext.LastHelp)
	cmd.Flags().StringVar(&f.until, "until", "", "only entries before this time")
	cmd.Flags().BoolVar(&f.onlyOperators, "people", false, "only the decisions of operators, overridden freezes, and scopes that were reopened on a node")
	cmd.Flags().StringVar(&f.actor, "actor", "", "only this actor: the name of a user, or the text in the column ACTOR")
	cmd.Flags().StringSliceVar(&f.actions, "action", nil, "only this `action`, such as force-released; can be repeated")
	cmd.Flags().StringVar(&f.node, "node", "", "only this node")
	cmd.Flags().StringVar(&f.search, "search", "", "only entries with this text in scope, node or actor")
	f.pages.Flags(cmd, "lines")
	cmd.AddCommand(newVerifyAuditCommand(a))
	return cmd
}

// addFilterAdvice says what to type instead, if the user may not list the lines about nodes.
func addFilterAdvice(err error, aboutNodes bool) error {
	if !aboutNodes || status.Code(err) != codes.PermissionDenied {
		return err
	}
	return status.Errorf(codes.PermissionDenied, "%s. Without an argument or a filter, the list has only the lines about nodes and join tokens. "+
		"List those of your scopes with `forgeyard audit '*'`", status.Convert(err).Message())
}

func (f *auditFlags) buildRequest(of string, now time.Time) (*pb.ListAuditRequest, error) {
	r := &pb.ListAuditRequest{Scope: of, By: show.Yes(f.onlyOperators, "people", ""), Actor: f.actor, Action: f.actions, Node: f.node, Q: f.search}
	var err error
	r.Since, r.Until, err = parsePeriod(f.since, f.until, now)
	return r, err
}

// writeAuditRows adds the column SCOPE if the lines can be about several scopes.
func writeAuditRows(g *show.Grid, entries []*pb.AuditEntry, jobs *jobFinder, mixed bool) {
	withLast := func(scope, reason any, cells ...any) []any {
		if mixed {
			cells = append(cells, scope)
		}
		return append(cells, reason)
	}
	g.Header(withLast("SCOPE", "REASON", "AT", "ACTOR", "ACTION", "NODE", "EPOCH")...)
	for _, e := range entries {
		reason := e.GetReason()
		if !mixed && strings.Contains(e.GetScope(), "*") { // the freeze of a pattern that covers the scope
			reason = e.GetScope() + ": " + reason
		}
		g.Row(withLast(e.GetScope(), reason, show.When(e.GetAt()), e.GetActor(), e.GetAction(), e.GetNode(), formatEpochCell(e.GetEpoch()))...)
		jobs.writeOnce(g, e.GetLease())
	}
}

func (f *auditFlags) sayWhatIsMissing(a *cli.App, list *pb.ListAuditResponse) {
	isTruncated := f.pages.Limit > 0 && list.GetNextPageToken() != ""
	switch {
	case cli.Empty(list):
		a.Say("no line of the audit log matches")
	case isTruncated && list.GetMoreThanTotal():
		a.Say("there may be more than that, because the authority stops counting there")
	}
}

// formatEpochCell returns an empty cell for an entry about a node, which has no epoch.
func formatEpochCell(e uint64) any {
	if e == 0 {
		return ""
	}
	return epoch.Epoch(e)
}

const (
	maxShownProblems = 20
	// minShownLag is the age from which lines that are not chained yet are mentioned.
	minShownLag = 5 * time.Second
)

func newVerifyAuditCommand(a *cli.App) *cobra.Command {
	r := &pb.VerifyAuditRequest{}
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Verify the hash chain of the audit log",
		Args:  cmdline.NoArgs,
		Long: "Compare each line of the audit log with its hash chain. The exit code is 1 if a line was\n" +
			"changed, deleted, inserted or moved. Keep the head that it prints outside the database:\n" +
			"with --head, a later run also finds that the end of the log was removed.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
				v, err := verifyAllPages(cmd.Context(), pb.NewAuditServiceClient(conn), r)
				if err != nil {
					return err
				}
				if err := a.Print(v, func(g *show.Grid) { writeVerifyResult(g, v) }); err != nil || v.GetIntact() {
					return err
				}
				return fmt.Errorf("the audit log was tampered with: %s", v.GetProblems()[0].GetDetail())
			})
		},
	}
	cmd.Flags().StringVar(&r.Head, "head", "", "head hash from an earlier run or from the authority's log; the chain must still contain it")
	return cmd
}

// verifyAllPages returns the last response, with the first problems of all pages.
func verifyAllPages(ctx context.Context, c pb.AuditServiceClient, r *pb.VerifyAuditRequest) (*pb.VerifyAuditResponse, error) {
	var problems []*pb.AuditProblem
	for {
		v, err := c.VerifyAudit(ctx, r)
		if err != nil {
			return nil, err
		}
		problems = append(problems, v.GetProblems()...)
		problems = problems[:min(len(problems), maxShownProblems)]
		r.PageToken = v.GetNextPageToken()
		if r.PageToken == "" {
			v.Problems = problems
			return v, nil
		}
	}
}

func writeVerifyResult(g *show.Grid, v *pb.VerifyAuditResponse) {
	for _, p := range v.GetProblems() {
		g.Line("%s", p.GetDetail())
	}
	if more := v.GetProblemCount() - int64(len(v.GetProblems())); more > 0 {
		g.Line("and %d more", more)
	}
	g.Row("chain", show.Yes(v.GetIntact(), "intact", "broken"))
	g.Row("lines as written", v.GetLines())
	g.Row("problems", v.GetProblemCount())
	g.Row("head", v.GetHead())
	if lag := v.GetLag().AsDuration(); lag >= minShownLag {
		g.Line("note: the lines after %d are not chained yet, so they were not checked; the first is %s old", v.GetLastLine(), show.ShortDuration(lag))
	}
	if v.GetLateLines() > 0 {
		g.Line("note: %d lines were chained late, the last of them at %s. Unless that was an upgrade or an outage, the chain was rebuilt then",
			v.GetLateLines(), show.When(v.GetLateUntil()))
	}
	if line := v.GetLostBeforeLine(); line > 0 {
		g.Line("note: a restore or a failover has lost the lines before line %d; see `forgeyard audit --action %s`", line, auditaction.TailLost)
	}
}
