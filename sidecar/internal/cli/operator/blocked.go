package operator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxAdvisedScopes is for how many scopes `blocked` prints the verdict.
const maxAdvisedScopes = 10

func newBlockedCommand(a *cli.App) *cobra.Command {
	r, pages := &pb.ListBlockedRequest{}, cli.Pages{}
	cmd := &cobra.Command{
		Use:   "blocked",
		Short: "List the blocked and quarantined scopes",
		Args:  cmdline.NoArgs,
		Long: "List the scopes that are closed after an unclean end or a data loss, the most urgent first.\n" +
			"CALLS are requests with an unknown outcome. The commands that reopen the scopes follow on\n" +
			"standard error.\n\n" +
			"After a data loss, the scopes that nobody has used since are listed only with --scope.\n\n" +
			sidecarHelp + "\nIt then lists the blocked scopes that this node may acquire.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withBlockedScopes(a, func(c pb.ConcurrencyServiceClient) error {
				list, err := cli.ReadPages(cmd.Context(), pages, r, c.ListBlocked)
				if err != nil {
					return err
				}
				urgent := slices.SortedStableFunc(slices.Values(list.GetScopes()), compareByUrgency)
				urgent = slices.DeleteFunc(urgent, func(s *pb.ClosedState) bool { return s.GetClosure().GetResetting() })
				_, isOfSidecar := c.(sidecarClient)
				if err = a.PrintList(pages, list, func(g *show.Grid) { writeBlockedRows(g, urgent, !isOfSidecar) }); err == nil && a.Output == cli.TableFormat {
					if n := len(list.GetScopes()) - len(urgent); n > 0 {
						a.Say("not listed, because their reset hooks need no operator: %d. See `forgeyard devices`", n)
					}
					status, _ := c.GetStatus(cmd.Context(), &pb.GetStatusRequest{}) // without it, only some advice is missing
					isComplete := int(list.GetTotal()) <= len(list.GetScopes())
					printBlockedAdvice(a, r.GetScope(), urgent, isComplete, status)
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", scopeFilterHelp)
	pages.Flags(cmd, "scopes")
	return cmd
}

// printBlockedAdvice prints the next steps. filter is the value of --scope, and isComplete says that the
// last page was read. status may be nil.
func printBlockedAdvice(a *cli.App, filter string, scopes []*pb.ClosedState, isComplete bool, status *pb.GetStatusResponse) {
	if filter == "" && status.GetIdleScopesClosed() {
		a.Say("%s", describeRecovery(status))
		a.Say("`forgeyard reopen` with a pattern also opens the idle scopes that match. List them first: forgeyard blocked --scope '*'")
	}
	if status.GetRecoveryNeedsOperator() {
		a.Say("when you have checked all scopes: %s", lease.EndRecoveryCommand)
	}
	left := pauseLeft(status)
	if left > 0 && formatWithoutFlag(scopes...) != "" {
		then := show.Yes(status.GetRecoveryNeedsOperator(), "", ", and scopes without any then reopen automatically")
		a.Say("the nodes report their unfinished requests in %s%s. List them again after that", left, then)
		return
	}
	printVerdicts(a, scopes)
	printFailedResetAdvice(a, scopes)
	if isComplete { // the pattern would also match scopes that were not printed
		printReopenCleanAdvice(a, cmp.Or(filter, "*"), scopes)
	}
}

func compareByUrgency(a, b *pb.ClosedState) int {
	if byItself := cmp.Compare(a.GetReopensIn().AsDuration(), b.GetReopensIn().AsDuration()); byItself != 0 {
		return byItself // those that need an operator come first
	}
	x, y := a.GetClosure(), b.GetClosure()
	return cmp.Or(cmp.Compare(len(y.GetCalls()), len(x.GetCalls())), cmp.Compare(y.GetWaiting(), x.GetWaiting()), cmp.Compare(y.GetTurnedAway(), x.GetTurnedAway()))
}

// writeBlockedRows keeps the released columns first. Only a terminal gets REOPENS IN.
func writeBlockedRows(g *show.Grid, scopes []*pb.ClosedState, knowsQueues bool) {
	titles := []any{"SCOPE", "STATE", "EPOCH", "WHY", "CAUSE", "SINCE", "LAST HOLDER", "CALLS", "WAITING", "TURNED AWAY"}
	if !g.IsTerminal() {
		g.Header(titles...)
		for _, s := range scopes {
			g.Row(listBlockedCells(s, knowsQueues)...)
		}
		return
	}
	g.Header(slices.Insert(titles, 0, "REOPENS IN")...)
	g.RankColumns("SCOPE", "REOPENS IN", "CAUSE", "WAITING", "LAST HOLDER", "SINCE", "CALLS", "TURNED AWAY")
	for _, s := range scopes {
		g.Row(append([]any{formatReopensIn(s)}, listBlockedCells(s, knowsQueues)...)...)
	}
}

func listBlockedCells(s *pb.ClosedState, knowsQueues bool) []any {
	cells := []any{s.GetScope(), s.GetState(), epoch.Epoch(s.GetEpoch()), s.GetReason()}
	c := s.GetClosure()
	if c == nil {
		return cells
	}
	calls := fmt.Sprint(len(c.GetCalls())) + show.Yes(len(c.GetUnreportedNodes()) > 0, " known", "")
	waiting := show.Yes(knowsQueues, fmt.Sprint(c.GetWaiting()), "")
	turnedAway := show.Yes(knowsQueues, fmt.Sprint(c.GetTurnedAway()), "")
	return append(cells, c.GetCause(), show.When(c.GetSince()), show.Holder(c.GetLast().GetHolder()), calls, waiting, turnedAway)
}

// formatReopensIn is the cell for the time until s reopens by itself. Without such a time it has the next step.
func formatReopensIn(s *pb.ClosedState) string {
	if s.GetReopensIn() != nil {
		return show.ShortDuration(s.GetReopensIn().AsDuration())
	}
	if step := s.GetClosure().GetVerdict().GetStep(); step != "" {
		return "(" + step + ")"
	}
	return ""
}

// printVerdicts prints the next step of the first scopes, unless a pattern reopens them.
func printVerdicts(a *cli.App, scopes []*pb.ClosedState) {
	limit := maxAdvisedScopes
	if isOnTerminal(a) {
		limit = 1 // more would push the table off the screen
	}
	advised := 0
	for _, s := range scopes[:min(len(scopes), limit)] {
		if !s.GetClosure().GetClean() {
			printScopeAdvice(a, s)
			advised++
		}
	}
	if isOnTerminal(a) && advised < len(scopes) {
		a.Say("for the reason, the job and the next step of any scope: forgeyard explain SCOPE")
	}
}

// isOnTerminal reports whether both the table and the advice go to a terminal.
func isOnTerminal(a *cli.App) bool {
	return show.NewGrid(a.Out).IsTerminal() && show.NewGrid(a.Err).IsTerminal()
}

// printFailedResetAdvice says that one command reopens several devices after failed resets.
func printFailedResetAdvice(a *cli.App, scopes []*pb.ClosedState) {
	failed := slices.DeleteFunc(slices.Clone(scopes), func(s *pb.ClosedState) bool { return !s.GetClosure().GetResetFailed() })
	if len(failed) > 1 {
		a.Say("failed resets have quarantined %d. Repair them, then run their hooks again: forgeyard reopen PATTERN --seen TEXT", len(failed))
	}
}

// printScopeAdvice says why s is closed, and gives the next step that `explain` gives.
func printScopeAdvice(a *cli.App, s *pb.ClosedState) {
	calls := s.GetClosure().GetCalls()
	verdict := s.GetClosure().GetVerdict()
	if isOnTerminal(a) {
		g := show.NewGrid(a.Err)
		g.Line("\n%s:", s.GetScope())
		writeReasonAndJob(g, s.GetReason(), s.GetClosure().GetLast().GetOrigin())
		writeBrief(g, buildBrief(verdict, describeSeveralEffects(calls)...))
		_ = g.Write(a.Err) // there is no other place to report a failure of standard error
		return
	}
	for _, line := range describeClosure(s) {
		a.Say("%s", line)
	}
	for _, line := range listVerdictLines(verdict) {
		a.Say("%s", line)
	}
}

// printReopenCleanAdvice prints the one command that reopens the clean scopes, and no scope that closes later.
func printReopenCleanAdvice(a *cli.App, pattern string, scopes []*pb.ClosedState) {
	clean := slices.DeleteFunc(slices.Clone(scopes), func(s *pb.ClosedState) bool { return !s.GetClosure().GetClean() })
	if len(clean) == 0 {
		return
	}
	if namesOneScope([]string{pattern}) {
		printScopeAdvice(a, clean[0])
		return
	}
	var last time.Time
	for _, s := range clean {
		if since := s.GetClosure().GetSince().AsTime(); since.After(last) {
			last = since
		}
	}
	a.Say("%d of %d had no request in flight, as far as their nodes have reported", len(clean), len(scopes))
	mayReopenAny := slices.ContainsFunc(clean, func(s *pb.ClosedState) bool { return !s.GetReopenDenied() })
	if !mayReopenAny {
		a.Say("%s", cmp.Or(clean[0].GetClosure().GetVerdict().GetTask(), lease.AskOperator))
		return
	}
	a.Say("check the services, then: forgeyard reopen '%s' --closed-before %s%s --seen TEXT",
		pattern, last.Add(time.Microsecond).Format(time.RFC3339Nano), formatWithoutFlag(clean...))
}

func formatWithoutFlag(scopes ...*pb.ClosedState) string {
	var silent []string
	for _, s := range scopes {
		silent = append(silent, s.GetClosure().GetSilentNodes()...)
	}
	slices.Sort(silent)
	return show.Yes(len(silent) > 0, " --without "+strings.Join(slices.Compact(silent), ","), "")
}

// causeUnknownOutcome is the cause of a closure whose nodes have all reported.
const causeUnknownOutcome = "unknown-outcome"

// describeUnknownEffect names an effect without an outcome, and says why it has none.
func describeUnknownEffect(m *pb.Effect) string {
	name := fmt.Sprintf("effect %s of %s", m.GetId(), show.When(m.GetStartedAt()))
	e, err := wire.FromEffect(m)
	if err != nil {
		return name + " has an unknown outcome"
	}
	return name + ": " + e.DescribeUnknown()
}

// describeClosure says why s is closed, and names each effect without an outcome. If one effect is the
// whole cause, one line does both.
func describeClosure(s *pb.ClosedState) []string {
	state := s.GetScope() + " is " + strings.TrimSuffix(s.GetState(), "-for-reconciliation")
	calls := s.GetClosure().GetCalls()
	effects, err := wire.FromEffects(calls)
	if err == nil && len(effects) == 1 && s.GetClosure().GetCause() == causeUnknownOutcome {
		return []string{fmt.Sprintf("%s: %s (effect of %s)", state, effects[0].DescribeUnknown(), show.When(calls[0].GetStartedAt()))}
	}
	lines := []string{state + ": " + s.GetReason()}
	for _, e := range calls {
		lines = append(lines, describeUnknownEffect(e))
	}
	return lines
}

// describeSeveralEffects names effects without an outcome. It leaves out a single one, which the reason names.
func describeSeveralEffects(calls []*pb.Effect) []string {
	if len(calls) < 2 {
		return nil
	}
	var lines []string
	for _, e := range calls[:min(len(calls), maxBriefRows)] {
		lines = append(lines, describeUnknownEffect(e))
	}
	if len(calls) > maxBriefRows {
		lines = append(lines, fmt.Sprintf("%d more effects have no outcome. List them: forgeyard evidence %s", len(calls)-maxBriefRows, calls[0].GetScope()))
	}
	return lines
}

// writeVerdict ends the evidence of a closed scope.
func writeVerdict(g *show.Grid, v *pb.Verdict) {
	lines := listVerdictLines(v)
	if len(lines) == 0 {
		return
	}
	g.Line("")
	if g.IsTerminal() {
		writeBrief(g, buildBrief(v))
		return
	}
	for _, line := range lines {
		g.Line("%s", line)
	}
}

func isResetDue(l *pb.Lease) bool {
	ended, err := wire.FromLease(l)
	return err == nil && ended.IsResetDue()
}

// listUnknownEffects returns the effects of e that have no outcome.
func listUnknownEffects(e *pb.Evidence) []*pb.Effect {
	var unknown []*pb.Effect
	for _, r := range e.GetEffects() {
		switch effect.State(r.GetEffect().GetState()) {
		case effect.Planned, effect.Started, effect.Unknown:
			unknown = append(unknown, r.GetEffect())
		case effect.Succeeded, effect.Failed, effect.Reconciled:
		}
	}
	return unknown
}

// maxNamedNodes is how many nodes a message names.
const maxNamedNodes = 5

func newEffectsCommand(a *cli.App) *cobra.Command {
	r := &pb.ListEffectsRequest{}
	cmd := &cobra.Command{
		Use:   "effects",
		Short: "List effects: the writes to providers that the sidecars have recorded",
		Args:  cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				list, err := cli.ReadPages(cmd.Context(), cli.Pages{SizeField: "page_size"}, r, c.ListEffects)
				if err != nil {
					return err
				}
				if cli.Empty(list) {
					defer warnOfUnusedScope(a, cmd, c, r.GetScope())
				}
				jobs := newJobFinder(cmd.Context(), c, &pb.ListLeasesRequest{Scope: r.GetScope(), Node: r.GetNode(), Ended: true})
				return printEffects(a, list, jobs)
			})
		},
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", "only this scope")
	cmd.Flags().StringVar(&r.Node, "node", "", "only this node")
	cmd.Flags().StringVar(&r.State, "state", "", "only this state: planned, started, succeeded, failed, unknown or reconciled")
	cli.CompleteWords(cmd, "state", effect.States()...)
	cmd.Flags().Int32Var(&r.Limit, "limit", 0, "maximum number of effects of each node, at most 1000 (0: 100)")
	return cmd
}

func printEffects(a *cli.App, list *pb.ListEffectsResponse, jobs *jobFinder) error {
	for _, nodes := range []*[]string{&list.UnreachableNodes, &list.CutNodes} { // every page names them
		*nodes = slices.Compact(slices.Sorted(slices.Values(*nodes)))
	}
	err := a.Print(list, func(g *show.Grid) {
		writeEffectRows(g, list.GetEffects(), jobs)
		for _, n := range list.GetUnreachableNodes() {
			g.Line("no response from node %s; its effects are missing from this list", n)
		}
	})
	if cut := list.GetCutNodes(); len(cut) > 0 {
		a.Say("older effects are missing from the nodes %s%s; raise --limit, at most to 1000, or use --scope or --state",
			strings.Join(cut[:min(len(cut), maxNamedNodes)], ", "), show.Yes(len(cut) > maxNamedNodes, " and others", ""))
	}
	return err
}

func writeEffectRows(g *show.Grid, effects []*pb.Effect, jobs *jobFinder) {
	g.Header("EFFECT", "SCOPE", "EPOCH", "NODE", "PROVIDER", "OPERATION", "STATE", "REASON", "STATUS", "STARTED")
	for _, e := range effects {
		g.Row(e.GetId(), e.GetScope(), epoch.Epoch(e.GetEpoch()), e.GetNode(), e.GetProvider(), e.GetOperation(), e.GetState(), e.GetReason(), show.Number(e.GetStatus()), show.When(e.GetStartedAt()))
		jobs.writeOnce(g, e.GetLease())
	}
}
