package operator

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// omitsEffectID reports whether --outcome is given without --effect.
func (r *reopenRun) omitsEffectID() bool { return len(r.outcomes) > 0 && len(r.effects) == 0 }

// chooseEffects gives --outcome to the only effect that needs one, or to all if none does. The ids and the epoch
// come from one response, so the authority rejects the request if either has changed since.
func (r *reopenRun) chooseEffects(a *cli.App, args []string) error {
	if !namesOneScope(args) {
		r.printCommandsPerScope(a)
		return cmdline.Usagef("--outcome belongs to one scope, so nothing was changed: name only that scope, without *")
	}
	if len(r.checked) == 0 { // --closed-before has left it out
		return nil
	}
	if len(r.listed) == 0 { // the authority says whether it is open, or unknown
		if len(r.checked[0].GetResolutions()) == 0 { // otherwise the result says what was recorded
			a.Say("%s is not in the list of blocked scopes, so --outcome is not recorded", args[0])
		}
		return nil
	}
	s := r.listed[0]
	isFinal := r.hasSeenFinalChecklist(args)
	effects := s.GetClosure().GetCalls()
	needed := s.GetChecklist().GetNeedOutcome()
	if isFinal && len(needed) > 0 {
		effects = selectEffects(effects, needed)
	}
	isOneForAll := isFinal && len(needed) == 0
	switch {
	case len(effects) == 0:
		a.Say("%s has no reported effect that needs --outcome, so nothing was changed", s.GetScope())
	case len(effects) > 1 && !isOneForAll:
		a.Say("%s has %d effects that need an outcome, so nothing was changed: each needs --effect and --outcome", s.GetScope(), len(effects))
	case len(r.outcomes) > 1:
		a.Say("%s takes one outcome, but --outcome is given %d times, so nothing was changed", s.GetScope(), len(r.outcomes))
	case allowedOtherHolders(s.GetClosure()):
		a.Say("%s needs --effect, so nothing was changed: another holder can have added an effect since you checked", s.GetScope())
	case !isFinal && mayEffectsHaveChanged(s.GetClosure()):
		a.Say("%s needs --effect, so nothing was changed: a node can report other effects than those that you have checked", s.GetScope())
	default:
		r.chosen = effects
		for _, e := range effects {
			said := &pb.Resolution{Effect: e.GetId(), Outcome: r.outcomes[0], Seen: r.seen}
			r.checked[0].Resolutions = append(r.checked[0].Resolutions, said)
		}
		return nil
	}
	r.printEffectsAndCommand(a, s)
	return &cli.ExitError{Code: cli.ExitBlocked}
}

// selectEffects returns those of the effects that have one of the ids.
func selectEffects(effects []*pb.Effect, ids []string) []*pb.Effect {
	return slices.DeleteFunc(slices.Clone(effects), func(e *pb.Effect) bool { return !slices.Contains(ids, e.GetId()) })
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

// allowedOtherHolders reports whether the last lease of c allowed other holders beside it.
func allowedOtherHolders(c *pb.Closure) bool {
	return c.GetLast() != nil && !c.GetLast().GetExclusive()
}

// printEffectResult says which effects got which outcome, unless the operator has named them all.
// If the scope stays closed for lack of an outcome, it prints the command that opens it.
func (r *reopenRun) printEffectResult(a *cli.App, got *pb.ReopenScopesResponse) {
	if len(got.GetScopes()) != 1 || len(r.listed) != 1 {
		return
	}
	answer := got.GetScopes()[0].GetAnswer()
	effects := r.listed[0].GetClosure().GetCalls()
	mayAwaitNodes := r.listed[0].GetForgotten() && len(r.outcomes) > 0 // the refusal then says what to do
	if len(effects) > 0 && answer.GetReason() == string(lease.Unresolved) && !mayAwaitNodes {
		r.printEffectsAndCommand(a, r.listed[0])
	}
	if answer.GetCode() != string(lease.Done) {
		return
	}
	switch {
	case len(r.chosen) == 1:
		a.Say("recorded the outcome %s for %s (effect %s)", r.outcomes[0], formatEffectName(r.chosen[0]), r.chosen[0].GetId())
	case len(r.chosen) > 1:
		a.Say("recorded the outcome %s for %d effects", r.outcomes[0], len(r.chosen))
	}
	leftOut := len(effects) - len(r.checked[0].GetResolutions())
	if leftOut > 0 && !r.checked[0].GetNamesAllEffects() {
		a.Say("effects whose outcome stays unknown: %d", leftOut)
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
	g := show.NewGrid(a.Err)
	effects := s.GetClosure().GetCalls()
	list := readChecklist(s)
	if len(effects) > 0 {
		g.Header("EFFECT", "OPERATION", "PROVIDER", "STATUS", "STARTED")
	}
	for _, e := range effects {
		status := show.Yes(e.GetStatus() != 0, fmt.Sprint(e.GetStatus()), "")
		g.Row(e.GetId(), e.GetOperation(), e.GetProvider(), status, show.When(e.GetStartedAt()))
	}
	switch {
	case len(effects) == 0:
		g.Line("To reopen it without an outcome, run:")
	case len(list.ListRequired(nil)) == 0:
		g.Line("Check that their work has ended. Then run:")
	default:
		g.Line("Check what happened. Then run this, with succeeded, failed or unknown for OUTCOME:")
	}
	g.Line("  %s", r.formatCommand(s, list))
	_ = g.Write(a.Err) // there is no other place to report a failure of standard error
}

// formatCommand returns the command that reopens s as it was listed, with the text of --seen. It names each
// effect that gets an outcome, so that the user finds it in the list above. Checklist.Command leaves out a single one.
func (r *reopenRun) formatCommand(s *pb.ClosedState, list lease.Checklist) string {
	words := []string{"forgeyard", "reopen", s.GetScope(), "--epoch", show.FormatShortEpoch(epoch.Epoch(s.GetEpoch()))}
	for _, id := range list.ListRequired(nil) {
		words = append(words, "--effect", id, "--outcome", "OUTCOME")
	}
	without := list.Unreported
	if s.GetForgotten() { // only the user decides to do without those reports
		without = r.without
	}
	if len(without) > 0 {
		words = append(words, "--without", strings.Join(without, ","))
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
