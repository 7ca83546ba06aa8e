package operator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

func newExplainCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "explain <scope>", Short: "Show the holder of a scope and what you can do, or what has become of a request", Args: cobra.ExactArgs(1),
		Long: "For a scope, shows its holder, whether that is alive, its queue, and what you can do.\n" +
			"The argument can also be the id of a request or a lease. For a request that was refused or\n" +
			"still waits, the command shows which job waited for which. Without an operator's file, it\n" +
			"asks the sidecar, which explains only the requests and leases of its own machine.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if isRequestOrLeaseID(args[0]) {
				return explainRequestOrLease(cmd.Context(), a, args[0])
			}
			return withRequestIDHint(a.Authority(func(c pb.ConcurrencyServiceClient) error {
				r, err := c.ExplainScope(cmd.Context(), &pb.ExplainScopeRequest{Scope: args[0]})
				if status.Code(err) == codes.NotFound {
					return errors.New(formatNotFoundWithSuggestions(a, cmd, args[0], err))
				}
				if err != nil {
					return err
				}
				return a.Print(r, func(g *show.Grid) { writeScopeExplanation(g, r) })
			}))
		}}
}

func formatScopeState(r *pb.ExplainScopeResponse) string {
	s, err := scope.Parse(r.GetScope())
	switch {
	case err == nil && device.IsQueue(s):
		return r.GetScope() + " is the queue for any device"
	case r.GetResetting() && r.GetHolder() == nil:
		return fmt.Sprintf("%s waits for its reset (epoch %d)", r.GetScope(), r.GetEpoch())
	}
	return fmt.Sprintf("%s is %s (epoch %d)", r.GetScope(), r.GetState(), r.GetEpoch())
}

func writeScopeExplanation(g *show.Grid, r *pb.ExplainScopeResponse) {
	g.Line("%s", formatScopeState(r))
	if r.GetReason() != "" {
		g.Line("  because: %s", r.GetReason())
	}
	if h := r.GetHolder(); h != nil {
		g.Line("  held by %s", formatHolderSummary(h))
		if origin := wire.FromOrigin(h.GetOrigin()).String(); origin != "" {
			g.Line("  its job: %s", origin)
		}
		if r.GetDrainReason() != "" {
			g.Line("  is being ended: %s", r.GetDrainReason())
		}
	}
	if e := epoch.Epoch(cmp.Or(r.GetHolder().GetEpoch(), r.GetEpoch())); e != 0 {
		g.Line("  epoch %d in short: %s", e, e.Short())
	}
	if p := r.GetPolicy(); p != nil {
		g.Line("  policy: %s, after an unclean end: %s (%s)", p.GetRequirement(), p.GetOnUncleanEnd(), p.GetSource())
	}
	for _, text := range r.GetAdvice() {
		g.Line("  - %s", text)
	}
	writeExplanationTables(g, r)
}

func writeExplanationTables(g *show.Grid, r *pb.ExplainScopeResponse) {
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
		g.Row(withHistoryTitles("HOLDER", "NODE", "EPOCH", "ENDED", "WHY", "BY", "UNKNOWN EFFECTS")...)
		for _, l := range recent {
			why := l.GetEndReason()
			if l.GetEndDetail() != "" {
				why += ": " + l.GetEndDetail()
			}
			cells := []any{show.Holder(l.GetHolder()), l.GetNode(), l.GetEpoch(), show.When(l.GetEndedAt()), why, l.GetEndedBy(), formatUnknownEffectCount(l)}
			g.Row(withHistoryCells(l, cells...)...)
		}
	}
	if audit := r.GetAudit(); len(audit) > 0 {
		g.Line("\naudit:")
		g.Row("AT", "ACTOR", "ACTION", "EPOCH", "REASON")
		for _, e := range audit {
			g.Row(show.When(e.GetAt()), e.GetActor(), e.GetAction(), e.GetEpoch(), e.GetReason())
		}
	}
}

// formatHolderSummary names holder, node, epoch, since and liveness in one line.
func formatHolderSummary(h *pb.Summary) string {
	if isPipelineHolder(h.GetHolder()) {
		return fmt.Sprintf("%s with epoch %d since %s (kept for its next job until %s)", show.Holder(h.GetHolder()), h.GetEpoch(), show.When(h.GetSince()), show.When(h.GetUntil()))
	}
	if isOperatorHolder(h.GetHolder()) {
		return fmt.Sprintf("%s with epoch %d since %s (claimed for another %s)", show.Holder(h.GetHolder()), h.GetEpoch(), show.When(h.GetSince()), show.Span(h.GetExpiresIn()))
	}
	alive := show.Yes(h.GetAlive(), "alive: its node keeps renewing the lease", "its session has expired")
	return fmt.Sprintf("%s on %s with epoch %d since %s (%s)", show.Holder(h.GetHolder()), h.GetNode(), h.GetEpoch(), show.When(h.GetSince()), alive)
}

func newForceReleaseCommand(a *cli.App) *cobra.Command {
	r := &pb.ForceReleaseRequest{}
	cmd := &cobra.Command{Use: "force-release <scope>", Short: "End the current lease of a scope by force", Args: cobra.ExactArgs(1),
		Long: "End the current lease of a scope by force.\n\n" +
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
		}}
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
