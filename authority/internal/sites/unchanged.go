package sites

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// repeatedDecision has the words for a decision that finds nothing to do.
type repeatedDecision struct {
	cause   string        // follows the pattern in a sentence
	earlier domain.Action // the decision that explains it
	did     string        // the same in words
}

var (
	repeatedHandover  = repeatedDecision{"is handed over already, or its handover has begun", domain.HandoverBegun, "began the handover"}
	repeatedCancel    = repeatedDecision{"has no handover to cancel", domain.HandoverCancelled, "cancelled the last one"}
	repeatedStandby   = repeatedDecision{"has this standby already", domain.StandbyNamed, "named it"}
	repeatedDismissal = repeatedDecision{"has no standby to dismiss", domain.StandbyDismissed, "dismissed the last one"}
	repeatedTakeover  = repeatedDecision{"has no domain to take over", domain.TakenOver, "took it over"}
	repeatedOpening   = repeatedDecision{"is open already", domain.Opened, "opened it"}
)

// decideAsOperator runs the rule of an operator's decision. If that changes nothing, unchanged says so, and who
// has decided before. Otherwise it is empty.
func (s *Service) decideAsOperator(ctx context.Context, pattern domain.Pattern, words repeatedDecision, decide rule) (_ domain.State, unchanged string, _ error) {
	hasChanged := false
	state, err := s.changeState(ctx, func(state domain.State, f domain.Facts) (domain.Change, error) {
		ch, err := decide(state, f)
		hasChanged = ch.Changed
		return ch, err
	})
	if err != nil || hasChanged {
		return state, "", err
	}
	unchanged, err = s.describeUnchanged(ctx, state, pattern, words)
	return state, unchanged, err
}

// describeUnchanged names the earlier decision about the first domain inside the pattern that has one.
func (s *Service) describeUnchanged(ctx context.Context, state domain.State, pattern domain.Pattern, words repeatedDecision) (string, error) {
	text := string(pattern) + " " + words.cause + ", so this decision was not recorded"
	for _, row := range state.Rows {
		if !pattern.Contains(row.Pattern) {
			continue
		}
		line, err := s.core.FindEarlierDecision(ctx, auditSubject(row.Pattern), coordinator.HasAction(string(words.earlier)))
		if err != nil {
			return "", err
		}
		if line != nil {
			return coordinator.AppendDecision(text, line, words.did), nil
		}
	}
	return text, nil
}

// auditSubject is empty for the catch-all domain.Rest, which belongs to no tenant.
func auditSubject(p domain.Pattern) string {
	if p == domain.Rest {
		return ""
	}
	return string(p)
}
