package operator

import (
	"cmp"
	"errors"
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
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func newExplainCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "explain <scope>",
		Short: "Show the holder of a scope and what you can do, or what has become of a request",
		Args:  cobra.ExactArgs(1),
		Long: "For a scope, shows its holder, whether that is alive, its queue, and what you can do.\n" +
			"A terminal gets a summary that ends with the next command. A pipe also gets the history.\n" +
			"The argument can also be the id of a request or a lease. For a request that was refused or\n" +
			"still waits, the command shows which job waited for which.\n\n" + sidecarHelp + "\n" +
			"It then explains the requests and leases of this machine, the leases that block a scope,\n" +
			"and a scope without its queue and its history.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if isRequestOrLeaseID(args[0]) {
				return explainRequestOrLease(cmd.Context(), a, args[0])
			}
			return askAuthorityOrSidecar(a,
				func(conn grpc.ClientConnInterface) error {
					return explainScope(cmd, a, pb.NewConcurrencyServiceClient(conn), args[0])
				},
				func(conn grpc.ClientConnInterface) error {
					return explainScopeAtSidecar(cmd.Context(), a, newSidecarClient(conn), args[0])
				})
		},
	}
}

func explainScope(cmd *cobra.Command, a *cli.App, c pb.ConcurrencyServiceClient, name string) error {
	r, err := c.ExplainScope(cmd.Context(), &pb.ExplainScopeRequest{Scope: name})
	if status.Code(err) == codes.NotFound {
		return errors.New(formatNotFoundWithSuggestions(a, cmd, name, err))
	}
	if err != nil {
		return err
	}
	return printExplanation(a, r)
}

func formatScopeState(r *pb.ExplainScopeResponse) string {
	s, err := scope.Parse(r.GetScope())
	switch {
	case err == nil && device.IsQueue(s):
		return r.GetScope() + " is the queue for any device"
	case r.GetResetting() && r.GetHolder() == nil:
		return fmt.Sprintf("%s waits for its reset (epoch %d)", r.GetScope(), r.GetEpoch())
	case r.GetState() == "free": // no job may get it all the same
		return fmt.Sprintf("%s is %s (epoch %d)", r.GetScope(), cmp.Or(r.GetStatus(), r.GetDeviceState(), "free"), r.GetEpoch())
	}
	text := fmt.Sprintf("%s is %s (epoch %d)", r.GetScope(), r.GetState(), r.GetEpoch()) + show.Yes(r.GetShared(), ", in shared mode", "")
	if slices.Contains([]string{"drained", "frozen", "reserved"}, r.GetStatus()) { // the state ignores these
		text += ", and " + r.GetStatus()
	}
	return text
}

func writeScopeExplanation(g *show.Grid, r *pb.ExplainScopeResponse) {
	g.Line("%s", formatScopeState(r))
	if r.GetReason() != "" {
		g.Line("  because: %s", r.GetReason())
	}
	for _, h := range r.GetHolders() {
		g.Line("  held by %s", formatHolderSummary(h))
		if origin := wire.FromOrigin(h.GetOrigin()).String(); origin != "" {
			g.Line("  its job: %s", origin)
		}
		if r.GetDrainReason() != "" && h.GetEpoch() == r.GetHolder().GetEpoch() {
			g.Line("  is being ended: %s", r.GetDrainReason())
		}
	}
	if e := epoch.Epoch(cmp.Or(r.GetHolder().GetEpoch(), r.GetEpoch())); e != 0 {
		g.Line("  epoch %d in short: %s", e, e.Short())
	}
	if p := r.GetPolicy(); p != nil {
		g.Line("  policy: %s, after an unclean end: %s (%s)", p.GetRequirement(), p.GetOnUncleanEnd(), p.GetSource())
	}
	for _, v := range r.GetPolicyValues() {
		g.Line("  %s sets %s: %s", v.GetSource(), v.GetKey(), v.GetValue())
	}
	for _, text := range r.GetAdvice() {
		g.Line("  - %s", text)
	}
	writeExplanationTables(g, r)
}

func writeExplanationTables(g *show.Grid, r *pb.ExplainScopeResponse) {
	writeFinishedSteps(g, r.GetFinished())
	if queue := slices.Concat(r.GetQueue(), r.GetQueueByLabel()); len(queue) > 0 {
		g.Line("\nqueue (%d):", r.GetQueued()+r.GetQueuedByLabel())
		writeWaiterRows(g, queue, false)
		writeOriginLines(g, queue)
	}
	if reservations := r.GetReservations(); len(reservations) > 0 {
		g.Line("\nreservations, freezes and drains:")
		writeReservationRows(g, reservations)
	}
	if recent := r.GetRecent(); len(recent) > 0 {
		g.Line("\nformer leases:")
		work := workColumns(slices.ContainsFunc(recent, namesWork))
		titles := withHistoryTitles("HOLDER", "NODE", "EPOCH", "ENDED", "WHY", "BY", "UNKNOWN EFFECTS")
		g.Header(append(titles, work.titles()...)...)
		for _, l := range recent {
			why := formatEndWithDetail(l)
			holder := lease.MarkShared(show.Holder(l.GetHolder()), l.GetShared())
			cells := []any{holder, l.GetNode(), epoch.Epoch(l.GetEpoch()), show.When(l.GetEndedAt()), why, l.GetEndedBy(), formatUnknownEffectCount(l)}
			g.Row(append(withHistoryCells(l, cells...), work.cells(l)...)...)
		}
	}
	if audit := r.GetAudit(); len(audit) > 0 {
		g.Line("\naudit:")
		g.Header("AT", "ACTOR", "ACTION", "EPOCH", "REASON")
		for _, e := range audit {
			g.Row(show.When(e.GetAt()), e.GetActor(), e.GetAction(), epoch.Epoch(e.GetEpoch()), e.GetReason())
		}
	}
}

// formatHolderSummary names holder, node, epoch, since and liveness in one line.
func formatHolderSummary(h *pb.Summary) string {
	if isPipelineHolder(h.GetHolder()) {
		kept := "kept for its next job" + formatKeepMaker(wire.FromHolder(h.GetKeptBy())) + " until " + show.When(h.GetUntil())
		return fmt.Sprintf("%s with epoch %d since %s (%s)", show.Holder(h.GetHolder()), h.GetEpoch(), show.When(h.GetSince()), kept)
	}
	if isOperatorHolder(h.GetHolder()) {
		return fmt.Sprintf("%s with epoch %d since %s (claimed for another %s)", show.Holder(h.GetHolder()), h.GetEpoch(), show.When(h.GetSince()), show.Span(h.GetExpiresIn()))
	}
	alive := show.Yes(h.GetAlive(), "alive: its node keeps renewing the lease", "its session has expired")
	name := lease.MarkShared(show.Holder(h.GetHolder()), h.GetShared())
	return fmt.Sprintf("%s on %s with epoch %d since %s (%s)", name, h.GetNode(), h.GetEpoch(), show.When(h.GetSince()), alive)
}

// formatKeepMaker follows the word "kept". It is empty if the maker is unknown.
func formatKeepMaker(maker lease.Holder) string {
	if maker.ID == "" {
		return ""
	}
	return " by " + maker.String()
}

// formatKeep says who has made the keep m, and until when it lasts.
func formatKeep(m *pb.Lease) string {
	l, _ := wire.FromLease(m) // an invalid lease names no maker
	return "kept" + formatKeepMaker(l.KeptBy()) + " until " + show.When(m.GetMaxUntil())
}

func newForceReleaseCommand(a *cli.App) *cobra.Command {
	r := &pb.ForceReleaseRequest{}
	cmd := &cobra.Command{
		Use:   "force-release <scope>",
		Short: "End the current lease of a scope by force",
		Args:  cobra.ExactArgs(1),
		Long: "End the current lease of a scope by force. Of several holders, it ends only the one with\n" +
			"--epoch. `forgeyard explain` prints the command for each of them.\n\n" +
			"If the policy requires two operators, the first call records a request, releases nothing\n" +
			"and exits with 119. A second operator completes it with the same command.",
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Scope, r.CommandId = args[0], ulid.Make().String()
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				answer, err := c.ForceRelease(cmd.Context(), r)
				if err != nil {
					return toForceReleaseExitError(err)
				}
				return printForceReleaseResult(a, answer)
			})
		},
	}
	cmd.Flags().Func("epoch", "epoch of the lease to end, as forgeyard explain shows it: the long `number` or its short form (required)", func(text string) (err error) {
		r.Epoch, err = cli.ParseEpoch(text)
		return err
	})
	cmd.Flags().StringVar(&r.Reason, "reason", "", "reason, shown to the holder and in the audit log (required)")
	cmd.Flags().BoolVar(&r.AcceptUnreconciled, "accept-unreconciled", false, "reopen the scope even if the holder has requests with an unknown outcome, and do not reset a device")
	_ = cmd.MarkFlagRequired("epoch")
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

// toForceReleaseExitError gives a request that waits for a second operator an exit code of its own.
func toForceReleaseExitError(err error) error {
	st := status.Convert(err)
	for _, detail := range st.Details() {
		if a, ok := detail.(*pb.Answer); ok && a.GetReason() == string(lease.SecondPersonNeeded) {
			return &cli.ExitError{Code: cli.ExitNeedsApproval, Text: st.Message()}
		}
	}
	return err
}

// printForceReleaseResult returns a rejection as an error that shows the holder.
func printForceReleaseResult(a *cli.App, r *pb.ForceReleaseResponse) error {
	x := r.GetAnswer()
	switch x.GetCode() {
	case string(lease.Done), string(lease.IsDraining), string(lease.AlreadyEnded):
	default:
		text := fmt.Sprintf("not released: %s", x.GetReason())
		if x.GetDetail() != "" {
			text += ": " + x.GetDetail()
		}
		if x.GetHolder() != nil {
			text += "; held by " + formatHolderSummary(x.GetHolder())
		}
		return &cli.ExitError{Code: cli.ExitRefused, Text: text}
	}
	return a.Print(r, func(g *show.Grid) {
		g.Line("%s", strings.TrimSuffix(x.GetCode()+": "+x.GetDetail(), ": "))
		if l := x.GetLease(); l != nil {
			g.Line("lease %s of %s with epoch %d is %s", l.GetId(), show.Holder(l.GetHolder()), l.GetEpoch(), l.GetState())
		}
	})
}

func newPreviewCommand(a *cli.App) *cobra.Command {
	r := &pb.PreviewRequest{}
	cmd := &cobra.Command{
		Use:     "preview <scope>...",
		Short:   "Show the policy that a request would get, and the rules that set it",
		Args:    cobra.MinimumNArgs(1),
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
		},
	}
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
		isShown := map[string]bool{}
		writeRow := func(key, title, text string) {
			g.Row("  "+title, text, d.GetWhy()[key])
			isShown[key] = true
		}
		writeRow("requirement", "requirement", need)
		writeRow("mode", "mode", d.GetMode())
		writeRow("supersedable", "supersedable", show.Yes(d.GetSupersedable(), "yes", "no"))
		writeRow("max_priority", "priority", fmt.Sprintf("0 to %d", d.GetMaxPriority()))
		writeRow("wait_timeout", "wait", "up to "+show.Span(d.GetMaxWait()))
		for _, v := range d.GetPolicyValues() {
			if !isShown[v.GetKey()] {
				g.Row("  "+v.GetKey(), v.GetValue(), v.GetSource())
			}
		}
	}
}

func newLowerOrdinalCommand(a *cli.App) *cobra.Command {
	r := &pb.LowerOrdinalRequest{}
	cmd := &cobra.Command{
		Use:   "lower-ordinal <scope>",
		Short: "Correct the highest ordinal (build number) of a scope",
		Long: "After a run with --ordinal has started, runs with a lower ordinal are rejected as\n" +
			"outdated. This command corrects a mistyped --ordinal, so that runs with smaller\n" +
			"ordinals are accepted again. The scope forgets which ordinals have started, and its\n" +
			"highest success falls to --to if it is above that. The current holder keeps its lease, and\n" +
			"its ordinal counts when it succeeds.",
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
	cmd.Flags().Uint64Var(&r.From, "from", 0, "highest ordinal that has started or succeeded, as explain shows it (required)")
	r.To = new(uint64)
	cmd.Flags().Uint64Var(r.To, "to", 0, "highest ordinal that has really succeeded; 0: none (required)")
	cmd.Flags().StringVar(&r.Reason, "reason", "", "reason for the audit log (required)")
	for _, name := range []string{"from", "to", "reason"} {
		_ = cmd.MarkFlagRequired(name)
	}
	return cmd
}
