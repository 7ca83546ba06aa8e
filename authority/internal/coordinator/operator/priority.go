package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// NewPriority is an operator's decision to move a waiting request.
type NewPriority struct {
	CommandID string
	Request   string
	Priority  int // 0 to waitqueue.MaxPriority; the limit of a policy is for jobs only
	Reason    string
}

// MayPrioritize reports whether a user may change the order of the queue of a scope. That ends
// nobody's work, so the role for reservations is enough. The role to force a release allows it too.
func MayPrioritize(p access.Operator, s scope.Scope) bool {
	return p.MayOn(access.ManageReservation, s.String()) == nil || p.MayOn(access.ForceRelease, s.String()) == nil
}

// Prioritize gives a waiting request the place that it would have if it had come with that
// priority. The user needs MayPrioritize on each of its scopes.
func (c *Coordinator) Prioritize(ctx context.Context, p access.Operator, r NewPriority) (lease.Answer, bool, error) {
	r.Request, r.Reason = strings.ToUpper(r.Request), strings.TrimSpace(r.Reason)
	w, err := c.checkPriorityChange(ctx, p, r)
	if err != nil {
		return lease.Answer{}, false, err
	}
	id, err := c.core.IdentifyCommand(p.Principal(), r.CommandID, coordinator.Digest("prioritize", []any{r.Request, r.Priority, r.Reason}))
	if err != nil {
		return coordinator.RefuseCommand(err)
	}
	a, replayed, err := c.core.Do(ctx, id.WithAction(decide.Prioritize(decide.NewPriority{
		Request:  w.ID,
		Scopes:   w.Scopes(),
		Priority: r.Priority,
		Actor:    p.Principal(),
		Reason:   r.Reason,
	})))
	if err == nil && !replayed {
		c.cfg.Log.Warn("decided by an operator", zap.String("action", string(decide.VerbPrioritize)), zap.Stringer("scope", w.ScopeRequests[0].Scope), zap.String("request", w.ID),
			zap.String("actor", p.Principal()), zap.String("reason", r.Reason), zap.String("state", string(a.Code)), zap.String("detail", a.Detail))
	}
	if err == nil && a.Reason == lease.Unchanged {
		a.Detail, err = c.describeSamePriority(ctx, p, w, a.Detail)
	}
	return a, replayed, err
}

// describeSamePriority adds who has moved the request before, if anybody has.
func (c *Coordinator) describeSamePriority(ctx context.Context, p access.Operator, w waitqueue.Waiter, detail string) (string, error) {
	line, err := c.core.FindEarlierDecision(ctx, w.ScopeRequests[0].Scope.String(), func(line lease.Audit) bool {
		// An audit line has no field for a request.
		return line.Action == auditaction.PriorityChanged && strings.HasPrefix(line.Reason, "request "+w.ID+" ")
	})
	return ViewOf(p).Text(coordinator.AppendDecision(detail+lease.TextNotRecorded, line, "moved it")), err
}

// checkPriorityChange checks rights and values, and finds the request.
func (c *Coordinator) checkPriorityChange(ctx context.Context, p access.Operator, r NewPriority) (w waitqueue.Waiter, err error) {
	if denied := p.May(access.ManageReservation); denied != nil && p.May(access.ForceRelease) != nil {
		return w, denied
	}
	if r.Priority < 0 || r.Priority > waitqueue.MaxPriority {
		return w, &input.Error{Field: "priority", Value: fmt.Sprint(r.Priority), Problem: fmt.Sprintf("must be 0 to %d", waitqueue.MaxPriority)}
	}
	if err := cmp.Or(input.CheckULID("id", r.Request), input.CheckText("reason", r.Reason, input.MaxReason)); err != nil {
		return w, err
	}
	if w, err = c.findWaiter(ctx, r.Request); err != nil {
		return w, err
	}
	if !slices.ContainsFunc(w.Scopes(), func(s scope.Scope) bool { return p.Reads(s) || MayPrioritize(p, s) }) {
		return w, fmt.Errorf("request %s: %w: it is in no queue that you can see; `forgeyard waiters` lists the ids", r.Request, coordinator.ErrNotFound)
	}
	for _, s := range w.Scopes() {
		if !MayPrioritize(p, s) {
			return w, &access.DeniedError{Operator: p.Name, Role: access.ManageReservation, On: ViewOf(p).Scope(s)}
		}
	}
	return w, nil
}
