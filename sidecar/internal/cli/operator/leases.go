package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func newLeasesCommand(a *cli.App) *cobra.Command {
	r := &pb.ListLeasesRequest{}
	cmd := &cobra.Command{
		Use:   "leases",
		Short: "List the leases with their holders",
		Long: "List the leases with their holders, newest first. EXPIRES IN is how long a lease would\n" +
			"last if its node stopped renewing it now. It includes the grace. UNTIL is the planned end of\n" +
			"a lease that has one, such as the loan of a device.\n" +
			"A list with ended leases also shows when and why each ended, the result of its job,\n" +
			"its wait and its writes. ORDINAL and OPERATION come last, if a lease has one.",
		Example: "  forgeyard leases --ended --scope acme/environment:prod --since 'yesterday 18:00' --until 08:00",
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", scopeFilterHelp)
	cmd.Flags().StringVar(&r.Tenant, "tenant", "", tenantFilterHelp)
	cmd.Flags().StringVar(&r.Node, "node", "", "only this node")
	cmd.Flags().StringVar(&r.State, "state", "", "only this state: granted, live, draining or ended")
	cli.CompleteWords(cmd, "state", "granted", "live", "draining", "ended")
	cmd.Flags().StringVar(&r.Holder, "holder", "", holderFilterHelp)
	cmd.Flags().StringVarP(&r.Q, "search", "q", "", searchFilterHelp)
	cmd.Flags().BoolVar(&r.Ended, "ended", false, "include ended leases"+endedLimitHelp)
	var origins originColumns
	origins.addFlag(cmd)
	var columns *leaseColumns // of the first page, because later ones have no header
	var service pb.ConcurrencyServiceClient
	listLeases := func(c pb.ConcurrencyServiceClient, ctx context.Context, r *pb.ListLeasesRequest, _ ...grpc.CallOption) (*pb.ListLeasesResponse, error) {
		service = c
		return c.ListLeases(ctx, r)
	}
	makeListCommand(a, cmd, "leases", r, listLeases, func(g *show.Grid, list *pb.ListLeasesResponse) {
		if columns == nil {
			columns = chooseLeaseColumns(list.GetLeases(), g.HasMoreRows && includesEnded(r))
			if g.HasMoreRows && !columns.plannedEnd {
				columns.plannedEnd = mayHavePlannedEnd(cmd.Context(), service, r)
			}
			if g.HasMoreRows {
				columns.work = true // a later page may need them
			}
		}
		writeLeaseRows(g, list.GetLeases(), *columns, origins)
	})
	addLeasePeriodFlags(a, cmd, r)
	return cmd
}

// addLeasePeriodFlags adds --since and --until to a finished command, which then parses them into r first.
func addLeasePeriodFlags(a *cli.App, cmd *cobra.Command, r *pb.ListLeasesRequest) {
	since := cmd.Flags().String("since", "", "only leases that were held at this time or later, also ended ones: "+timetext.LastHelp)
	until := cmd.Flags().String("until", "", "only leases that were acquired before this time, also ended ones")
	list := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if r.Since, r.Until, err = parsePeriod(*since, *until, time.Now()); err != nil {
			return err
		}
		r.Ended = r.Ended || r.Since != nil || r.Until != nil
		printPeriod(a, "leases", r.GetSince(), r.GetUntil())
		return list(cmd, args)
	}
}

// leaseColumns says which of the optional columns a table of leases has.
type leaseColumns struct {
	plannedEnd, history bool
	work                workColumns
}

func chooseLeaseColumns(rows []*pb.LeaseRow, expectsEnded bool) *leaseColumns {
	hasEnded := func(r *pb.LeaseRow) bool { return r.GetLease().GetState() == string(lease.Ended) }
	hasWork := func(r *pb.LeaseRow) bool { return namesWork(r.GetLease()) }
	return &leaseColumns{
		work:       workColumns(slices.ContainsFunc(rows, hasWork)),
		plannedEnd: slices.ContainsFunc(rows, hasPlannedEnd),
		history:    expectsEnded || slices.ContainsFunc(rows, hasEnded),
	}
}

func hasPlannedEnd(r *pb.LeaseRow) bool { return r.GetLease().GetPlannedEnd() != nil }

// mayHavePlannedEnd looks ahead for a list that is printed page by page. It reads no history, because an ended lease
// has no planned end.
func mayHavePlannedEnd(ctx context.Context, c pb.ConcurrencyServiceClient, filter *pb.ListLeasesRequest) bool {
	if filter.GetState() == string(lease.Ended) {
		return false
	}
	held := proto.CloneOf(filter)
	held.Ended = false
	held.Since, held.Until = nil, nil // they imply Ended
	list, err := cli.ReadPages(ctx, cli.Pages{}, held, c.ListLeases)
	return err != nil || slices.ContainsFunc(list.GetLeases(), hasPlannedEnd)
}

func writeLeaseRows(g *show.Grid, rows []*pb.LeaseRow, columns leaseColumns, origins originColumns) {
	titles := []any{"SCOPE", "HOLDER", "NODE", "EPOCH", "STATE", "ALIVE", "EXPIRES IN", "SINCE"}
	if columns.plannedEnd {
		titles = append(titles, "UNTIL")
	}
	if columns.history {
		titles = append(titles, "ENDED", "WHY")
		titles = withHistoryTitles(titles...)
	}
	g.Header(append(origins.withTitles(titles), columns.work.titles()...)...)
	for _, r := range rows {
		l := r.GetLease()
		alive := show.Yes(r.GetAlive(), "yes", "no")
		expires := show.Span(cmp.Or(r.GetEndsIn(), r.GetExpiresIn()))
		if isOperatorHolder(l.GetHolder()) && r.GetAlive() { // it has no heartbeat
			alive, expires = "claimed", expires+", at "+show.When(l.GetMaxUntil())
		}
		if isPipelineHolder(l.GetHolder()) && r.GetAlive() {
			keep, _ := wire.FromLease(l) // an invalid lease names no maker
			alive = "kept" + formatKeepMaker(keep.KeptBy())
			expires += ", at " + show.When(l.GetMaxUntil())
		}
		cells := []any{l.GetScope(), show.Holder(l.GetHolder()), l.GetNode(), epoch.Epoch(l.GetEpoch()), l.GetState(), alive, expires, show.When(l.GetAcquiredAt())}
		if columns.plannedEnd {
			cells = append(cells, show.When(l.GetPlannedEnd()))
		}
		if columns.history {
			cells = append(cells, show.When(l.GetEndedAt()), formatEndAndBlock(l))
			cells = withHistoryCells(l, cells...)
		}
		cells = origins.withCells(cells, l.GetOrigin(), l.GetShared())
		g.Row(append(cells, columns.work.cells(l)...)...)
		origins.writeJob(g, l.GetOrigin())
	}
}

// formatEndReason is the cell that says why a lease has ended.
func formatEndReason(m *pb.Lease) string {
	l, err := wire.FromLease(m)
	if err != nil {
		return m.GetEndReason()
	}
	return string(l.ShownEndReason())
}

// formatEndAndBlock is formatEndReason for a history, in which a lease that has blocked its scope must stand out.
func formatEndAndBlock(m *pb.Lease) string {
	l, err := wire.FromLease(m)
	if err == nil && l.HasBlockedScope() {
		return formatEndReason(m) + ", blocked the scope"
	}
	return formatEndReason(m)
}

func formatEndWithDetail(l *pb.Lease) string {
	if l.GetEndDetail() == "" {
		return formatEndAndBlock(l)
	}
	return formatEndAndBlock(l) + ": " + l.GetEndDetail()
}

// isOperatorHolder reports whether the holder is an operator who reconciles the scope. Such a
// lease has no node and no heartbeat, and ends at a fixed time.
func isOperatorHolder(h *pb.Holder) bool { return h.GetKind() == string(lease.HolderPerson) }

// isPipelineHolder reports whether the lease is a keep. It has no node and no heartbeat either.
func isPipelineHolder(h *pb.Holder) bool { return h.GetKind() == string(lease.HolderPipeline) }

// formatUnknownEffectCount is the cell for the effects with an unknown outcome that an ended lease has left.
// Only a complete report of its node makes that a number.
func formatUnknownEffectCount(l *pb.Lease) string {
	switch n := l.GetUnknownEffects(); {
	case l.GetAccounted() || isOperatorHolder(l.GetHolder()) || l.GetEndReason() == string(lease.Unclaimed):
		return fmt.Sprint(n)
	case n > 0:
		return fmt.Sprintf("%d or more", n)
	case l.GetUnsettled():
		return "not known yet"
	}
	return "not reported"
}

// withHistoryTitles adds the titles of the cells of withHistoryCells.
func withHistoryTitles(titles ...any) []any {
	return append(titles, "RESULT", "WAITED", "SENT WRITES", "REJECTED WRITES")
}

// withHistoryCells adds the result, the wait and the writes of the job of a lease. A cell is empty where
// the lease has no such fact: a keep has no job, and a running job has no result yet.
func withHistoryCells(m *pb.Lease, cells ...any) []any {
	l, err := wire.FromLease(m)
	if err != nil || !l.HasJob() {
		return append(cells, "", "", "", "")
	}
	waited := ""
	if l.Waited() > 0 {
		waited = show.Span(durationpb.New(l.Waited()))
	}
	if l.State != lease.Ended {
		return append(cells, "", waited, "", "")
	}
	return append(cells, l.JobResult(), waited, l.SentWrites(), l.RejectedWrites())
}

// maxNamedHolders is how many holders the row of a scope names.
const maxNamedHolders = 3

func newScopesCommand(a *cli.App) *cobra.Command {
	r := &pb.ListScopesRequest{}
	pages := cli.Pages{Limit: 1000}
	cmd := &cobra.Command{
		Use:   "scopes [scope or pattern]",
		Short: "List all scopes with their status, holder and last success",
		Args:  cobra.MaximumNArgs(1),
		Long: "List the scopes that were ever granted, by name. The dashboard has the same list, with\n" +
			"charts of waiting, holding and blocked time. STATE begins with the status, which all\n" +
			"views share. LAST SUCCESS says what is live, and RAN SINCE names the last job after it.",
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Scope = cmp.Or(strings.Join(args, ""), r.Scope) // unlike other lists, it accepts an empty argument
			return a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
				jobs := newJobFinder(cmd.Context(), pb.NewConcurrencyServiceClient(conn), &pb.ListLeasesRequest{Scope: r.GetScope()})
				table := func(g *show.Grid, list *pb.ListScopesResponse) { writeScopeRows(g, list.GetScopes(), jobs) }
				_, err := cli.PrintHistory(cmd.Context(), a, pages, r, pb.NewScopeServiceClient(conn).ListScopes, table)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", "only this scope, or those that match a pattern such as 'acme/environment:*'")
	pages.Flags(cmd, "scopes")
	cli.ListsAnySite(cmd)
	return cmd
}

func writeScopeRows(g *show.Grid, scopes []*pb.ListedScope, jobs *jobFinder) {
	titles := []any{"SCOPE", "STATE", "HOLDER", "WAITING", "LAST GRANT", show.SharedTitle}
	hasSuccess := slices.ContainsFunc(scopes, func(s *pb.ListedScope) bool { return s.GetLastSuccess() != nil })
	if hasSuccess {
		titles = append(titles, "LAST SUCCESS", "RAN SINCE")
	}
	g.Header(titles...)
	for _, s := range scopes {
		holders := joinFirstHolders(s.GetHolders())
		for _, keep := range s.GetKeeps()[:min(len(s.GetKeeps()), maxNamedHolders)] {
			holders += "; kept" + formatKeepMaker(wire.FromHolder(keep.GetKeptBy())) + " until " + show.When(keep.GetUntil())
		}
		states := strings.Join(append([]string{s.GetState()}, s.GetOtherStates()...), ",")
		cells := []any{s.GetScope(), states, holders, show.Number(s.GetWaiting()), show.When(s.GetLastGrantedAt()), show.Shared(s.GetShared())}
		if hasSuccess {
			success, ranSince := formatLastWork(s)
			cells = append(cells, success, ranSince)
		}
		g.Row(cells...)
		named := s.GetHolders()[:min(len(s.GetHolders()), maxNamedHolders)]
		jobs.writeHolders(g, s.GetScope(), named)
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
