package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/moment"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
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

	listed  []*pb.ClosedState // the closed scopes that the arguments match
	chosen  *pb.Effect        // gets the outcome if --effect is omitted
	checked []*pb.CheckedScope
	skipped map[string]bool // match a pattern, and must be checked one by one
	silent  []string        // nodes whose reports the checked scopes wait for
}

func newReopenCommand(a *cli.App) *cobra.Command {
	r := &reopenRun{skipped: map[string]bool{}}
	cmd := &cobra.Command{
		Use: "reopen <scope or pattern>...", Short: "Reopen blocked scopes that you have checked",
		Long: "Record what you have checked, and reopen blocked scopes.\n\n" +
			"If one effect of the scope has an unknown outcome, give --outcome. Give --effect and --outcome\n" +
			"for each effect if there are several, if the lease expired or was revoked, or if the scope admits\n" +
			"several holders. `forgeyard blocked` prints that command. Add --epoch if the scope may have been\n" +
			"reopened and blocked again since your check.\n\n" +
			"A pattern matches only scopes that had no request in flight, and devices that a failed reset has\n" +
			"quarantined. Each scope succeeds or fails separately.\n" +
			"The exit code is 118 if one of them stays closed.\n\n" +
			"After a restore of the authority, every scope whose policy is not free is blocked. Reopen those\n" +
			"that you need first. When you have checked the others, give --end-recovery and no scope.\n\n" +
			sidecarHelp + "\nThe policy `reopen: operators` forbids that. --without and --end-recovery need an operator.",
		Example: "  forgeyard reopen acme/environment:prod --outcome failed --seen 'no deployment 42 at the provider'\n" +
			"  forgeyard reopen 'acme/*' --seen 'every service still runs the old version'",
		Args: func(cmd *cobra.Command, args []string) error {
			if r.endsRecovery && len(args) > 0 {
				return fmt.Errorf("--end-recovery concerns all scopes, but got %q: leave out one of the two", args[0])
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
	cmd.Flags().StringSliceVar(&r.without, "without", nil, "after a data loss, do not wait for the report of these `nodes`, with * as a wildcard")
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
			if len(r.without) > 0 {
				return cmdline.Usagef("--without: only an operator can do without the report of a node; name an operator's file with --config")
			}
			c := newSidecarClient(conn)
			return r.reopenScopes(ctx, a, c, c, args)
		})
}

func (r *reopenRun) reopenScopes(ctx context.Context, a *cli.App, c pb.ConcurrencyServiceClient, reopener scopeReopener, args []string) error {
	err := r.findScopes(ctx, c, args)
	if err != nil {
		return err
	}
	if r.omitsEffectID() {
		if err := r.chooseOnlyEffect(a, args); err != nil {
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
		if r.before, err = moment.Last(r.closedBefore, clock.System().Now()); err != nil {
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
	r.listed, r.checked, r.chosen = nil, nil, nil // after a redirect, drop what the first site has listed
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

// mayHaveClosedLate reports whether --closed-before leaves s out. A sidecar does not know the time of a data loss.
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
		r.checked = append(r.checked, &pb.CheckedScope{Scope: scope, Epoch: epoch, Resolutions: r.resolutions})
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
		g.Row("SCOPE", "RESULT", "DETAIL")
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

// omitsEffectID reports whether --outcome is given without --effect.
func (r *reopenRun) omitsEffectID() bool { return len(r.outcomes) > 0 && len(r.effects) == 0 }

// namesOneScope reports whether the arguments are one scope, and no pattern.
func namesOneScope(args []string) bool { return len(args) == 1 && !strings.Contains(args[0], "*") }

// chooseOnlyEffect gives --outcome to the only effect without an outcome. The id and the epoch come
// from one response, so the authority rejects the request if either has changed since.
func (r *reopenRun) chooseOnlyEffect(a *cli.App, args []string) error {
	if !namesOneScope(args) {
		r.printCommandsPerScope(a)
		return cmdline.Usagef("--outcome belongs to one scope, so nothing was changed: name only that scope, without *")
	}
	if len(r.checked) == 0 { // --closed-before has left it out
		return nil
	}
	if len(r.listed) == 0 { // the authority says whether it is open, or unknown
		a.Say("%s is not in the list of blocked scopes, so --outcome is not recorded", args[0])
		return nil
	}
	s := r.listed[0]
	effects := s.GetClosure().GetCalls()
	switch {
	case len(effects) == 0:
		a.Say("%s has no reported effect that needs --outcome, so nothing was changed", s.GetScope())
	case len(effects) > 1:
		a.Say("%s has %d effects without an outcome, so nothing was changed: each needs --effect and --outcome", s.GetScope(), len(effects))
	case len(r.outcomes) > 1:
		a.Say("%s has one effect without an outcome, but --outcome is given %d times, so nothing was changed", s.GetScope(), len(r.outcomes))
	case isShared(s.GetClosure()):
		a.Say("%s needs --effect, so nothing was changed: another holder can have added an effect since you checked", s.GetScope())
	case mayEffectsHaveChanged(s.GetClosure()):
		a.Say("%s needs --effect, so nothing was changed: a node can report other effects than those that you have checked", s.GetScope())
	default:
		r.chosen = effects[0]
		r.checked[0].Resolutions = []*pb.Resolution{{Effect: r.chosen.GetId(), Outcome: r.outcomes[0], Seen: r.seen}}
		return nil
	}
	r.printEffectsAndCommand(a, s)
	return &cli.ExitError{Code: cli.ExitBlocked}
}

// mayEffectsHaveChanged reports whether the only effect of c may be another one than the operator has seen
// under the same epoch. A release, also for a process that is gone, lists all effects of its lease at
// once. After any other end, the node reports them later.
func mayEffectsHaveChanged(c *pb.Closure) bool {
	last := c.GetLast()
	isOfLastLease := c.GetCalls()[0].GetLease() == last.GetId()
	end := lease.EndReason(last.GetEndReason())
	wasReleased := end == lease.Released || end == lease.CallerGone
	hasAllReports := wasReleased && len(c.GetUnreportedNodes()) == 0
	return !isOfLastLease || !hasAllReports
}

// isShared reports whether the last lease of c allowed other holders beside it.
func isShared(c *pb.Closure) bool { return c.GetLast() != nil && !c.GetLast().GetExclusive() }

// printEffectResult names the effect that got the outcome, because the operator has not named it.
// If the scope stays closed for lack of an outcome, it prints the command that gives one.
func (r *reopenRun) printEffectResult(a *cli.App, got *pb.ReopenScopesResponse) {
	if len(got.GetScopes()) != 1 || len(r.listed) != 1 {
		return
	}
	answer := got.GetScopes()[0].GetAnswer()
	isRecorded := r.chosen != nil && answer.GetCode() == string(lease.Done)
	lacksOutcome := len(r.outcomes) == 0 && len(r.listed[0].GetClosure().GetCalls()) > 0
	switch {
	case isRecorded:
		a.Say("recorded the outcome %s for %s (effect %s)", r.outcomes[0], formatEffectName(r.chosen), r.chosen.GetId())
	case lacksOutcome && answer.GetReason() == string(lease.Unresolved):
		r.printEffectsAndCommand(a, r.listed[0])
	}
}

// printCommandsPerScope prints the effects and the command of each listed scope that has effects.
func (r *reopenRun) printCommandsPerScope(a *cli.App) {
	scopes := slices.DeleteFunc(slices.Clone(r.listed), func(s *pb.ClosedState) bool { return len(s.GetClosure().GetCalls()) == 0 })
	for _, s := range scopes[:min(len(scopes), maxAdvisedScopes)] {
		a.Say("%s has these effects without an outcome:", s.GetScope())
		r.printEffectsAndCommand(a, s)
	}
	if more := len(scopes) - maxAdvisedScopes; more > 0 {
		a.Say("further scopes with such effects: %d. See `forgeyard blocked`", more)
	}
}

// printEffectsAndCommand lists the effects without an outcome on standard error, and the command
// that reopens their scope.
func (r *reopenRun) printEffectsAndCommand(a *cli.App, s *pb.ClosedState) {
	g := &show.Grid{}
	effects := s.GetClosure().GetCalls()
	if len(effects) == 0 {
		g.Line("To reopen it without an outcome, run:")
	} else {
		g.Row("EFFECT", "OPERATION", "PROVIDER", "STATUS", "STARTED")
		for _, e := range effects {
			status := show.Yes(e.GetStatus() != 0, fmt.Sprint(e.GetStatus()), "")
			g.Row(e.GetId(), e.GetOperation(), e.GetProvider(), status, show.When(e.GetStartedAt()))
		}
		g.Line("Check what happened. Then run this, with succeeded, failed or unknown for OUTCOME:")
	}
	g.Line("  %s", r.formatCommand(s))
	_ = g.Write(a.Err) // there is no other place to report a failure of standard error
}

// formatCommand returns the command that reopens s as it was listed, with OUTCOME for each outcome.
func (r *reopenRun) formatCommand(s *pb.ClosedState) string {
	words := []string{"forgeyard", "reopen", s.GetScope(), "--epoch", fmt.Sprint(s.GetEpoch())}
	for _, e := range s.GetClosure().GetCalls() {
		words = append(words, "--effect", e.GetId(), "--outcome", "OUTCOME")
	}
	if len(r.without) > 0 {
		words = append(words, "--without", strings.Join(r.without, ","))
	}
	return joinShellWords(append(words, "--seen", r.seen))
}

// joinShellWords quotes each word that a shell would not take literally.
func joinShellWords(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if word == "" || strings.ContainsFunc(word, needsShellQuotes) {
			quoted[i] = show.QuoteForShell(word)
		}
	}
	return strings.Join(quoted, " ")
}

func needsShellQuotes(r rune) bool {
	isLetter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
	isDigit := '0' <= r && r <= '9'
	return !isLetter && !isDigit && !strings.ContainsRune("_/:.,@+-", r)
}

func formatEffectName(m *pb.Effect) string {
	e, err := wire.FromEffect(m)
	switch {
	case err != nil:
		return m.GetOperation() + " at " + m.GetProvider()
	case e.IsKilledCommand():
		return fmt.Sprintf("the killed command `%s`", e.Operation)
	}
	return e.Name()
}
