package operator

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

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
	if err == nil && e.IsKilledCommand() {
		return fmt.Sprintf("the killed command `%s`", e.Operation)
	}
	return m.GetOperation() + " at " + m.GetProvider()
}
