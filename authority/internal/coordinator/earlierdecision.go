package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxEarlierLines is how many of the newest audit lines of a subject are searched for an earlier decision.
// A filter by action would read all lines of a subject that has no such decision.
const maxEarlierLines = 100

// FindEarlierDecision returns the newest audit line that matches, of a scope, a pattern or an idempotency key.
// It returns nil if there is no recent one.
func (c *Core) FindEarlierDecision(ctx context.Context, on string, matches func(lease.Audit) bool) (*lease.Audit, error) {
	lines, err := c.cfg.Store.FindAudit(ctx, store.AuditFilter{On: &on}, nil, maxEarlierLines)
	if err != nil {
		return nil, fmt.Errorf("read the earlier decisions: %w", err)
	}
	for _, line := range lines {
		if matches(line.Audit) {
			return &line.Audit, nil
		}
	}
	return nil, nil
}

// HasAction returns a filter for FindEarlierDecision.
func HasAction(actions ...string) func(lease.Audit) bool {
	return func(line lease.Audit) bool { return slices.Contains(actions, line.Action) }
}

// AppendDecision adds to text who did something, and when. A nil line adds nothing.
//
// The reason of a line is not quoted as the words of its actor, because the authority can have added its own.
func AppendDecision(text string, line *lease.Audit, did string) string {
	if line == nil {
		return text
	}
	text = lease.AppendSentence(text, lease.DescribeDecision(ActorName(line.Actor), did, line.At, ""))
	if line.Reason == "" {
		return text
	}
	return lease.AppendSentence(text, "the audit log says: "+line.Reason)
}

// ActorName returns an actor as users know it.
func ActorName(actor string) string { return strings.TrimPrefix(actor, access.OperatorPrefix) }

// RecordConflict writes the audit line of a refused outcome, unless a retry of the request has written it.
func (c *Core) RecordConflict(ctx context.Context, line lease.Audit) error {
	earlier, err := c.FindEarlierDecision(ctx, line.Scope, func(other lease.Audit) bool {
		return other.Action == line.Action && other.Actor == line.Actor && other.Reason == line.Reason
	})
	if err != nil || earlier != nil {
		return err
	}
	if err := c.cfg.Store.Record(ctx, line); err != nil {
		return fmt.Errorf("record a contradicting outcome: %w", err)
	}
	return nil
}

// ConflictDetail is the Detail of a lease.OutcomeConflict that RecordConflict has written to the audit log.
func ConflictDetail(said, stored string) string {
	return lease.DescribeConflict(said, stored, "the audit log has your outcome and your text")
}

// UnstoredFinding is a request about a closed scope of which the rules have stored nothing.
type UnstoredFinding struct {
	Scope       scope.Scope
	Actor       string
	Resolutions []lease.Resolution
	Answer      lease.Answer // of the rules
}

// ExplainUnstored returns the answer with what was decided before. If an outcome contradicts the stored one,
// it writes that to the audit log, and returns a refusal with the reason lease.OutcomeConflict.
//
// It needs no lock. The rules store nothing of a request that names an effect with an outcome, so such a request
// has reopened nothing. And a stored outcome never changes.
func (c *Core) ExplainUnstored(ctx context.Context, f UnstoredFinding) (lease.Answer, error) {
	stored, err := c.readStoredOutcomes(ctx, f)
	if err != nil {
		return lease.Answer{}, err
	}
	conflict, err := c.refuseContradictions(ctx, f, stored)
	if err != nil || conflict.Code != "" {
		return conflict, err
	}
	a := f.Answer
	if a.Code == lease.AlreadyEnded {
		a.Detail += lease.TextNotRecorded
	}
	opening, err := c.findOpening(ctx, f)
	if err != nil {
		return lease.Answer{}, err
	}
	a.Detail = AppendDecision(a.Detail, opening, "reopened it")
	for _, said := range f.Resolutions {
		if outcome, ok := stored[said.Effect]; ok {
			a.Detail = lease.AppendSentence(a.Detail, outcome.String())
			break // `forgeyard evidence` lists all of them
		}
	}
	return a, nil
}

// readStoredOutcomes returns the outcomes of the newest effects of the scope, by the id of the effect.
func (c *Core) readStoredOutcomes(ctx context.Context, f UnstoredFinding) (map[string]lease.StoredOutcome, error) {
	if len(f.Resolutions) == 0 {
		return nil, nil
	}
	effects, err := c.cfg.Store.Effects(ctx, f.Scope, input.MaxEffects)
	if err != nil {
		return nil, fmt.Errorf("read effects: %w", err)
	}
	stored := map[string]lease.StoredOutcome{}
	for _, e := range effects {
		if outcome, ok := e.StoredOutcome(); ok {
			outcome.By = ActorName(outcome.By)
			stored[e.Effect.ID] = outcome
		}
	}
	return stored, nil
}

// refuseContradictions records each contradiction, and names the first. Without one, it returns the zero Answer.
func (c *Core) refuseContradictions(ctx context.Context, f UnstoredFinding, stored map[string]lease.StoredOutcome) (lease.Answer, error) {
	var refusal lease.Answer
	for _, said := range f.Resolutions {
		outcome := stored[said.Effect]
		if !outcome.Contradicts(said) {
			continue
		}
		err := c.RecordConflict(ctx, lease.Audit{
			Actor:  f.Actor,
			Action: auditaction.EffectContradicted,
			Scope:  f.Scope.String(),
			Lease:  outcome.Effect.Lease,
			Epoch:  outcome.Effect.Epoch,
			Reason: fmt.Sprintf("effect %s %s: %s. But %s has recorded %s", said.Effect, said.Outcome, said.Seen, outcome.By, outcome.Outcome),
		})
		if err != nil {
			return lease.Answer{}, err
		}
		if refusal.Code == "" {
			detail := ConflictDetail(string(said.Outcome), outcome.String())
			refusal = lease.Answer{Code: lease.Rejected, Reason: lease.OutcomeConflict, Epoch: f.Answer.Epoch, Detail: detail}
		}
	}
	return refusal, nil
}

// findOpening returns the audit line of the reopening that came before the request, or nil if the answer has
// another cause.
func (c *Core) findOpening(ctx context.Context, f UnstoredFinding) (*lease.Audit, error) {
	a := f.Answer
	isOpen := a.Code == lease.AlreadyEnded || a.Reason == lease.NotBlocked
	mayFollowReopening := a.Reason == lease.WrongEpoch || a.Reason == lease.NotReconciler
	if !isOpen && !mayFollowReopening {
		return nil, nil
	}
	opensScope := HasAction(auditaction.ScopeReopened, auditaction.ScopeCleaned, auditaction.ReopenUnreconciled)
	return c.FindEarlierDecision(ctx, f.Scope.String(), func(line lease.Audit) bool {
		return opensScope(line) && (isOpen || line.Epoch == a.Epoch)
	})
}
