package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ForceRelease is an operator's decision to end a lease: exact scope, the epoch that the operator
// saw, and a reason (FC-84).
type ForceRelease struct {
	CommandID          string
	Scope              string
	Epoch              epoch.Epoch
	Reason             string
	AcceptUnreconciled bool
}

// ForceRelease ends the lease that p names. A live holder drains first; the
// response says so and how long it can take (FC-90). Where the policy needs two operators,
// the first call is refused with lease.SecondPersonNeeded and records the request.
func (c *Coordinator) ForceRelease(ctx context.Context, p access.Operator, r ForceRelease) (lease.Answer, bool, error) {
	if err := checkForceRoleAndReason(p, &r.Reason); err != nil {
		return lease.Answer{}, false, err
	}
	// A takeover and a data loss also close scopes that have no epoch yet.
	mayLackEpoch := c.cfg.Engine.Domains().Map() != nil || c.cfg.Engine.DataLoss() != nil
	if r.Epoch == 0 && !(r.AcceptUnreconciled && mayLackEpoch) {
		return lease.Answer{}, false, &input.Error{Field: "epoch", Value: "0", Problem: "must be the epoch of the holder that you saw; `forgeyard explain` shows it"}
	}
	var requests []lease.Audit
	if s, err := scope.Parse(r.Scope); err == nil && p.MayOn(access.ForceRelease, r.Scope) == nil { // else runOperatorDecision refuses
		// Under a delegation, another job may run by now than the operator has seen (FC-84).
		if _, err := c.core.RecallAndWait(ctx, s.String(), p.Principal()+" asks for a force release: "+r.Reason); err != nil {
			return lease.Answer{}, false, err
		}
		if requests, err = c.readScopeForceRequests(ctx, s); err != nil {
			return lease.Answer{}, false, err
		}
	}
	sum := coordinator.Digest("force-release", []any{r.Scope, r.Epoch, r.Reason, r.AcceptUnreconciled})
	a, replayed, err := c.runOperatorDecision(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) decide.Action {
		return decide.ForceReleaseWithApproval(s, lease.ForceReleaseRequest{
			Epoch:              r.Epoch,
			Actor:              p.Principal(),
			Reason:             r.Reason,
			AcceptUnreconciled: r.AcceptUnreconciled,
		}, requests)
	}, zap.Stringer("epoch", r.Epoch))
	if err == nil && (a.Code == lease.AlreadyEnded || a.Reason == lease.WrongEpoch) {
		a.Detail = c.appendEarlierForceRelease(ctx, p, r, a.Detail)
	}
	return a, replayed, err
}

// appendEarlierForceRelease adds to detail who has decided about the epoch of r before. The response is
// right without that, so a failed read is only logged.
func (c *Coordinator) appendEarlierForceRelease(ctx context.Context, p access.Operator, r ForceRelease, detail string) string {
	endsLease := coordinator.HasAction(string(lease.ForceReleased), string(lease.ForcedUnreconciled))
	opensScope := coordinator.HasAction(auditaction.ReopenUnreconciled, auditaction.ScopeReopened)
	line, err := c.core.FindEarlierDecision(ctx, canonicalPattern(r.Scope), func(line lease.Audit) bool {
		if opensScope(line) {
			return r.AcceptUnreconciled && line.Epoch > r.Epoch
		}
		isByOperator := strings.HasPrefix(line.Actor, access.OperatorPrefix)
		return endsLease(line) && isByOperator && line.Epoch == r.Epoch
	})
	if err != nil {
		c.cfg.Log.Warn("earlier force releases were not read", zap.Error(err))
	}
	if line == nil {
		return detail
	}
	line.Reason = ViewOf(p).Text(line.Reason)
	if opensScope(*line) {
		return coordinator.AppendDecision(detail, line, "reopened the scope")
	}
	return coordinator.AppendDecision(detail, line, "force-released this lease")
}

// LowerOrdinal is an operator's decision that the highest ordinal of a scope was a mistake: exact
// scope, the ordinal that the operator saw, and a reason.
type LowerOrdinal struct {
	CommandID string
	Scope     string
	From, To  uint64
	Reason    string
}

// LowerOrdinal lowers the highest ordinal of a scope, so that runs with smaller
// ordinals are accepted again.
func (c *Coordinator) LowerOrdinal(ctx context.Context, p access.Operator, r LowerOrdinal) (lease.Answer, bool, error) {
	if err := checkForceRoleAndReason(p, &r.Reason); err != nil {
		return lease.Answer{}, false, err
	}
	sum := coordinator.Digest("lower-ordinal", []any{r.Scope, r.From, r.To, r.Reason})
	return c.runOperatorDecision(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) decide.Action {
		return decide.LowerOrdinal(s, lease.LowerOrdinalRequest{From: r.From, To: r.To, Actor: p.Principal(), Reason: r.Reason})
	})
}

// runOperatorDecision runs a decision about a scope on which the user has the role ForceRelease. The
// log line has the epoch of the response, unless named has the one that the user gave.
func (c *Coordinator) runOperatorDecision(ctx context.Context, p access.Operator, commandID, text string, sum coordinator.Digests, why string,
	action func(scope.Scope) decide.Action, named ...zap.Field,
) (lease.Answer, bool, error) {
	view, err := c.loadScopeWithRole(ctx, p, access.ForceRelease, text)
	if err != nil {
		return lease.Answer{}, false, err
	}
	s := view.Record.Scope
	id, err := c.core.IdentifyCommand(p.Principal(), commandID, sum)
	if err != nil {
		return coordinator.RefuseCommand(err)
	}
	cmd := id.WithAction(action(s))
	a, replayed, err := c.core.Do(ctx, cmd)
	if err == nil && !replayed {
		if len(named) == 0 {
			named = []zap.Field{zap.Stringer("epoch", a.Epoch)}
		}
		c.cfg.Log.With(named...).Warn("decided by an operator", zap.String("action", string(cmd.Action.Verb)), zap.Stringer("scope", s), zap.Stringer("scope_epoch", a.Epoch),
			zap.String("actor", p.Principal()), zap.String("reason", why), zap.String("state", string(a.Code)), zap.String("detail", a.Detail))
	}
	return a, replayed, err
}

// maxForceRequests is how many of the newest requests are read, of one scope or of all.
const maxForceRequests = 1000

// PendingForceReleases lists the force releases that wait for a second operator, the oldest first.
// Without the text of a scope it lists those of every scope that the user may read.
func (c *Coordinator) PendingForceReleases(ctx context.Context, p access.Operator, text string) ([]lease.PendingForce, error) {
	if err := checkReadRole(p); err != nil {
		return nil, err
	}
	if text != "" {
		view, err := c.loadReadableScope(ctx, p, text)
		if err != nil {
			return nil, err
		}
		return c.loadPendingForces(ctx, p, view)
	}
	lines, err := c.readForceRequests(ctx, store.AuditFilter{Within: [][]string{p.Patterns(access.Read)}})
	if err != nil {
		return nil, err
	}
	byScope := map[scope.Scope][]lease.Audit{}
	for _, line := range lines {
		if s, err := scope.Parse(line.Scope); err == nil && p.Reads(s) {
			byScope[s] = append(byScope[s], line)
		}
	}
	var out []lease.PendingForce
	for s, lines := range byScope {
		view, err := c.cfg.Store.Scope(ctx, s)
		if err != nil {
			return nil, err
		}
		out = append(out, c.pendingForcesFromAudit(p, view, lines)...)
	}
	slices.SortFunc(out, func(a, b lease.PendingForce) int { return a.At.Compare(b.At) })
	return out, nil
}

func (c *Coordinator) loadPendingForces(ctx context.Context, p access.Operator, view store.ScopeView) ([]lease.PendingForce, error) {
	lines, err := c.readScopeForceRequests(ctx, view.Record.Scope)
	return c.pendingForcesFromAudit(p, view, lines), err
}

func (c *Coordinator) pendingForcesFromAudit(p access.Operator, view store.ScopeView, lines []lease.Audit) []lease.PendingForce {
	of := lease.Case{Scope: view.Record, Leases: view.Leases, Sessions: view.Sessions}
	out := c.core.Facts(c.StoreNow()).PendingForces(c.cfg.Policies.Find(of.Scope.Scope).Policy, of, lines)
	for i, r := range out {
		out[i].Reason = ViewOf(p).Text(r.Reason)
	}
	return out
}

// readScopeForceRequests reads nothing for a scope that one user may release.
func (c *Coordinator) readScopeForceRequests(ctx context.Context, s scope.Scope) ([]lease.Audit, error) {
	if c.cfg.Policies.Find(s).Policy.ForceReleasePeople < 2 {
		return nil, nil
	}
	return c.readForceRequests(ctx, store.AuditFilter{On: new(s.String())})
}

// readForceRequests reads the audit lines of the requests that may not have lapsed yet.
func (c *Coordinator) readForceRequests(ctx context.Context, f store.AuditFilter) ([]lease.Audit, error) {
	f.By, f.Since = store.Operators, c.StoreNow().Add(-lease.MaxSecondPersonWithin)
	f.Actions = []string{auditaction.ForceRequested, auditaction.ForceUnreconciledRequested}
	found, err := c.cfg.Store.FindAudit(ctx, f, nil, maxForceRequests)
	if err != nil {
		return nil, fmt.Errorf("read requests for a force release: %w", err)
	}
	lines := make([]lease.Audit, len(found))
	for i, line := range found {
		lines[i] = line.Audit
	}
	return lines, nil
}

// ScopesNeedingApproval returns the sorted names of those scopes whose force release needs two
// operators. An admin who revokes their holder's node ends their leases alone. That is deliberate,
// because a stolen certificate must be revoked without delay.
func (c *Coordinator) ScopesNeedingApproval(scopes []scope.Scope) (names []string) {
	for _, s := range scopes {
		if c.cfg.Policies.Find(s).Policy.ForceReleasePeople > 1 {
			names = append(names, s.String())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// adviseApproval says that a force release needs two operators, and which ones are requested.
func adviseApproval(x Explanation) []string {
	if x.Policy.ForceReleasePeople < 2 || x.Holder == nil && len(x.Pending) == 0 {
		return nil
	}
	out := []string{"A force release of this scope needs two operators."}
	for _, r := range x.Pending {
		out = append(out, fmt.Sprintf("%s has requested a force release at %s: %q. Until %s another operator can approve it: %s",
			r.Actor, formatTime(r.At), r.Reason, formatTime(r.Until), r.Command()))
	}
	return out
}
