package operator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// maxScopesPerReopen is how many scopes the authority takes in one request.
const maxScopesPerReopen = 1000

type reopenRun struct {
	seen, epoch, closedBefore  string
	effects, outcomes, without []string
	endsRecovery               bool

	seenEpoch   uint64
	before      time.Time
	resolutions []*pb.Resolution

	// listed has the closed scopes that the arguments match.
	listed []*pb.ClosedState
	// chosen has the effects that get the outcome if --effect is omitted.
	chosen  []*pb.Effect
	checked []*pb.CheckedScope
	// skipped has the scopes that match a pattern, but must be checked one by one.
	skipped map[string]bool
	// silent has the nodes for whose reports the checked scopes wait.
	silent []string
}

func newReopenCommand(a *cli.App) *cobra.Command {
	r := &reopenRun{skipped: map[string]bool{}}
	cmd := &cobra.Command{
		Use:   "reopen <scope or pattern>...",
		Short: "Reopen blocked scopes that you have checked",
		Long: "Record what you have checked, and reopen blocked scopes.\n\n" +
			"`forgeyard explain` prints the command that a scope needs. Its --epoch keeps it from opening a\n" +
			"later block. Give --outcome for a write with an idempotency key, and for a killed command with an\n" +
			"ordinal. If there are several, give --effect and --outcome for each. The other effects stay unknown.\n\n" +
			"Every effect needs --effect and --outcome if a node has not reported, if the scope admits several\n" +
			"holders, after a data loss, and in a quarantine.\n\n" +
			"If the scope is open already, nothing is recorded, and the command says who has reopened it.\n" +
			"An outcome that contradicts the stored one is refused with the exit code 118.\n\n" +
			"A pattern matches only scopes that had no request in flight, and devices that a failed reset has\n" +
			"quarantined. It leaves out a scope that waits for its reset, or for the time of reopen_after.\n" +
			"Each scope succeeds or fails separately. The exit code is 118 if one of them stays closed.\n\n" +
			"After a restore of the authority, every scope whose policy is not free is blocked. Reopen those\n" +
			"that you need first. When you have checked the others, give --end-recovery and no scope.\n\n" +
			sidecarHelp + "\nThe policy `reopen: operators` forbids that. A report that is missing after a data loss, and\n" +
			"--end-recovery, need an operator.",
		Example: "  forgeyard reopen acme/environment:prod --seen 'nothing runs on web1 and web2 any more'\n" +
			"  forgeyard reopen 'acme/*' --seen 'every service still runs the old version'",
		Args: func(cmd *cobra.Command, args []string) error {
			if r.endsRecovery && len(args) > 0 {
				return cmdline.Usagef("--end-recovery concerns all scopes, but got %q: leave out one of the two", args[0])
			}
			if r.endsRecovery {
				return nil
			}
			return cobra.MinimumNArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.endsRecovery {
				return endRecovery(cmd.Context(), a, r.seen)
			}
			if err := r.checkArguments(args); err != nil {
				return err
			}
			return r.reopenAtAuthorityOrSidecar(cmd.Context(), a, args)
		},
	}
	cmd.Flags().StringVar(&r.seen, "seen", "", "what you have checked, and where (required)")
	cmd.Flags().StringArrayVar(&r.effects, "effect", nil, "id of the effect that --outcome belongs to; can be repeated")
	cmd.Flags().StringArrayVar(&r.outcomes, "outcome", nil, "outcome of the effect: succeeded, failed, or unknown, which keeps its key refused")
	cli.CompleteWords(cmd, "outcome", effect.Succeeded, effect.Failed, effect.Unknown)
	cmd.Flags().StringVar(&r.epoch, "epoch", "", "reopen the scope only if it still has this epoch")
	cmd.Flags().StringVar(&r.closedBefore, "closed-before", "", "skip scopes that closed at or after this `time`")
	cmd.Flags().StringSliceVar(&r.without, "without", nil, "do not wait for the report of these `nodes`; after a data loss, * is a wildcard")
	cmd.Flags().BoolVar(&r.endsRecovery, "end-recovery", false, "after a restore or recover, let all other scopes open without an operator, and list them")
	_ = cmd.MarkFlagRequired("seen")
	for _, other := range []string{"effect", "outcome", "epoch", "closed-before", "without"} {
		cmd.MarkFlagsMutuallyExclusive("end-recovery", other)
	}
	return cmd
}

// scopeReopener is the authority or the sidecar.
type scopeReopener interface {
	ReopenScopes(context.Context, *pb.ReopenScopesRequest, ...grpc.CallOption) (*pb.ReopenScopesResponse, error)
}

func (r *reopenRun) reopenAtAuthorityOrSidecar(ctx context.Context, a *cli.App, args []string) error {
	return askAuthorityOrSidecar(a,
		func(conn grpc.ClientConnInterface) error {
			return r.reopenScopes(ctx, a, pb.NewConcurrencyServiceClient(conn), pb.NewBlockedServiceClient(conn), args)
		},
		func(conn grpc.ClientConnInterface) error {
			c := newSidecarClient(conn)
			return r.reopenScopes(ctx, a, c, c, args)
		})
}

func (r *reopenRun) reopenScopes(ctx context.Context, a *cli.App, c pb.ConcurrencyServiceClient, reopener scopeReopener, args []string) error {
	err := r.findScopes(ctx, c, args)
	if err != nil {
		return err
	}
	if _, isAtSidecar := c.(sidecarClient); isAtSidecar && r.waivesReportAfterDataLoss() {
		return cmdline.Usagef("--without: after a data loss, only an operator can do without the report of a node; name an operator's file with --config")
	}
	if r.hasSeenFinalChecklist(args) {
		r.checked[0].NamesAllEffects = false
	}
	if r.omitsEffectID() {
		r.nameResolvedEffect(ctx, c, args)
		if err := r.chooseEffects(a, args); err != nil {
			return err
		}
	}
	r.without, err = expandWithout(a, r.without, r.silent)
	if err != nil {
		return err
	}
	got, err := r.sendInBatches(ctx, reopener)
	if len(got.GetScopes()) == 0 && err != nil {
		return err
	}
	return errors.Join(err, r.printResults(a, got))
}

func (r *reopenRun) waivesReportAfterDataLoss() bool {
	return len(r.without) > 0 && slices.ContainsFunc(r.listed, (*pb.ClosedState).GetForgotten)
}

// hasSeenFinalChecklist reports whether the effects that need no outcome may be left out. The user of a pattern
// has checked no effect. A command with --without was printed while a report was missing.
func (r *reopenRun) hasSeenFinalChecklist(args []string) bool {
	if !namesOneScope(args) || len(r.listed) != 1 || len(r.checked) != 1 {
		return false
	}
	return r.listed[0].GetChecklist().GetIsFinal() && len(r.without) == 0
}

// checkArguments reads arguments and flags, before the authority is asked.
func (r *reopenRun) checkArguments(args []string) (err error) {
	switch {
	case slices.Contains(args, ""): // as a filter it would list every scope
		return cmdline.Usagef(`scope "": must be a scope or a pattern; '*' stands for all that had no request in flight`)
	case strings.TrimSpace(r.seen) == "":
		return cmdline.Usagef("--seen %q: must say what you have checked", r.seen)
	case !namesOneScope(args) && (r.epoch != "" || len(r.effects) > 0):
		return cmdline.Usagef("--epoch and --effect belong to one scope: name only that scope, without *")
	case len(r.effects) > 0 && len(r.effects) != len(r.outcomes):
		return cmdline.Usagef("--effect is given %d times and --outcome %d times: each effect needs its outcome", len(r.effects), len(r.outcomes))
	}
	if r.epoch != "" {
		if r.seenEpoch, err = cli.ParseEpoch(r.epoch); err != nil {
			return cmdline.Usagef("--epoch %q: %w", r.epoch, err)
		}
	}
	if r.closedBefore != "" {
		if r.before, err = timetext.Last(r.closedBefore, clock.System().Now()); err != nil {
			return cmdline.Usagef("--closed-before %w", err)
		}
	}
	if r.omitsEffectID() {
		return checkOutcome(r.outcomes[0])
	}
	r.resolutions, err = buildResolutions(r.effects, r.outcomes, slices.Repeat([]string{r.seen}, len(r.effects)))
	return err
}

// findScopes turns the arguments into scopes with their epochs.
func (r *reopenRun) findScopes(ctx context.Context, c pb.ConcurrencyServiceClient, args []string) error {
	// After a redirect, drop what the first site has listed.
	r.listed = nil
	r.checked = nil
	r.chosen = nil
	for _, arg := range args {
		list, err := cli.ReadPages(ctx, cli.Pages{}, &pb.ListBlockedRequest{Scope: arg}, c.ListBlocked)
		if err != nil {
			return err
		}
		if cli.Empty(list) && !strings.Contains(arg, "*") {
			r.addScope(arg, 0) // the authority says whether it is open, or unknown
			silent, err := readSilentNodes(ctx, c, arg, r.without)
			if err != nil {
				return err
			}
			r.silent = append(r.silent, silent...)
		}
		r.listed = append(r.listed, list.GetScopes()...)
		for _, s := range list.GetScopes() {
			needsOwnCheck := strings.Contains(arg, "*") && !mayReopenByPattern(s)
			if r.mayHaveClosedLate(s) || needsOwnCheck {
				r.skipped[s.GetScope()] = true
			} else {
				r.addScope(s.GetScope(), s.GetEpoch())
				r.silent = append(r.silent, s.GetClosure().GetSilentNodes()...)
			}
		}
	}
	for _, c := range r.checked {
		delete(r.skipped, c.GetScope())
	}
	return nil
}

// mayReopenByPattern reports whether s needs no check of its own. After a failed reset, the next reset is that check.
func mayReopenByPattern(s *pb.ClosedState) bool {
	mayRetryReset := s.GetClosure().GetResetFailed() && !s.GetReopenDenied()
	return s.GetClosure().GetClean() || mayRetryReset
}

// mayHaveClosedLate reports whether --closed-before leaves s out. That includes a scope whose time is not known.
func (r *reopenRun) mayHaveClosedLate(s *pb.ClosedState) bool {
	if r.before.IsZero() || s.GetClosure() == nil {
		return false
	}
	since := s.GetClosure().GetSince()
	return since == nil || !since.AsTime().Before(r.before)
}

func (r *reopenRun) addScope(scope string, epoch uint64) {
	if r.epoch != "" {
		epoch = r.seenEpoch
	}
	if !slices.ContainsFunc(r.checked, func(c *pb.CheckedScope) bool { return c.GetScope() == scope }) {
		r.checked = append(r.checked, &pb.CheckedScope{Scope: scope, Epoch: epoch, Resolutions: r.resolutions, NamesAllEffects: true})
	}
}

// sendInBatches returns the responses so far, also with an error.
func (r *reopenRun) sendInBatches(ctx context.Context, c scopeReopener) (*pb.ReopenScopesResponse, error) {
	all := &pb.ReopenScopesResponse{}
	for part := range slices.Chunk(r.checked, maxScopesPerReopen) {
		got, err := c.ReopenScopes(ctx, &pb.ReopenScopesRequest{CommandId: ulid.Make().String(), Scopes: part, Seen: r.seen, WithoutNodes: r.without})
		all.Scopes = append(all.Scopes, got.GetScopes()...)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

func (r *reopenRun) printResults(a *cli.App, got *pb.ReopenScopesResponse) error {
	refused := 0
	for _, s := range got.GetScopes() {
		if !s.GetOpen() {
			refused++
		}
	}
	err := a.Print(got, func(g *show.Grid) {
		g.Header("SCOPE", "RESULT", "DETAIL")
		for _, s := range got.GetScopes() {
			g.Row(s.GetScope(), show.Yes(s.GetOpen(), "open", "refused"), formatReopenDetail(s.GetAnswer()))
		}
	})
	r.printEffectResult(a, got)
	a.Say("open: %d, refused: %d, left out: %d%s", len(got.GetScopes())-refused, refused, len(r.skipped),
		show.Yes(len(r.skipped) > 0, "; `forgeyard blocked` says what those need", ""))
	if err == nil && refused > 0 {
		return &cli.ExitError{Code: cli.ExitBlocked}
	}
	return err
}

func formatReopenDetail(a *pb.Answer) string {
	if h := a.GetHolder(); a.GetDetail() == "" && h != nil {
		return show.Holder(h.GetHolder()) + " holds it"
	}
	return a.GetDetail()
}

// namesOneScope reports whether the arguments are one scope, and no pattern.
func namesOneScope(args []string) bool { return len(args) == 1 && !strings.Contains(args[0], "*") }
