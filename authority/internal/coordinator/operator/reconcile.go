package operator

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Evidence is what an operator needs to reconcile a scope. It refuses one of another site, unless this
// site still has a lease there that is not settled.
func (c *Coordinator) Evidence(ctx context.Context, p access.Operator, text string) (coordinator.Left, error) {
	if err := checkReadRole(p); err != nil {
		return coordinator.Left{}, err
	}
	view, err := c.loadReadableScope(ctx, p, text)
	if err != nil {
		return coordinator.Left{}, err
	}
	left, err := c.core.Left(ctx, view)
	if err != nil {
		return coordinator.Left{}, err
	}
	if other := c.core.Facts(c.StoreNow()).CheckOwnedHere(view.Record.Scope); other != nil {
		if left.Holder == nil && len(left.Unsettled) == 0 {
			return coordinator.Left{}, c.core.CheckOwnedHere(view.Record.Scope)
		}
		left.Record.Reason = other.Detail + ", and this is what was left here"
	}
	left.ReopenDenied = !MayReopen(p, left.Record)
	return ViewOf(p).redactLeft(left), nil
}

func (v View) redactLeft(l coordinator.Left) coordinator.Left {
	l.Record.Reason = v.Text(l.Record.Reason)
	if l.Holder != nil {
		l.Holder = new(v.Lease(*l.Holder))
	}
	for i, h := range l.Holders {
		l.Holders[i] = v.Lease(h)
	}
	for i, u := range l.Unsettled {
		l.Unsettled[i] = v.Lease(u)
	}
	for _, e := range l.Effects {
		if e.Observation != nil {
			e.Observation.Seen = v.Text(e.Observation.Seen)
		}
	}
	return l
}

// OperatorClaim is an operator's request to reconcile a scope that is not open.
type OperatorClaim struct {
	CommandID string
	Scope     string
	Reason    string
	For       time.Duration // 0: lease.DefaultReconcileFor
}

// Reconcile gives the user the lease to reconcile. A quarantined scope needs
// the right to administer.
func (c *Coordinator) Reconcile(ctx context.Context, p access.Operator, r OperatorClaim) (lease.Answer, bool, error) {
	if err := checkForceRoleAndReason(p, &r.Reason); err != nil {
		return lease.Answer{}, false, err
	}
	if r.For == 0 {
		r.For = lease.DefaultReconcileFor
	}
	sum := coordinator.Digest("reconcile", []any{r.Scope, r.Reason, r.For})
	notAdmin := p.MayOn(access.Admin, r.Scope)
	a, replayed, err := c.runOperatorDecision(ctx, p, r.CommandID, r.Scope, sum, r.Reason, func(s scope.Scope) decide.Action {
		return decide.Reconcile(s, lease.ReconcileRequest{
			Actor:       p.Principal(),
			LeaseID:     c.cfg.NewID(),
			Reason:      r.Reason,
			For:         r.For,
			Quarantined: notAdmin == nil,
		})
	})
	if a.Reason == lease.ScopeQuarantined && notAdmin != nil {
		a.Detail += "; a quarantined scope needs the role " + string(access.Admin) + ", which " + p.Name + " lacks on it"
	}
	if err == nil && a.Reason == lease.NotBlocked {
		a, err = c.explainUnstored(ctx, p, r.Scope, nil, a)
	}
	return a, replayed, err
}

// Resolve records what an operator found, and reopens the scope.
func (c *Coordinator) Resolve(ctx context.Context, p access.Operator, commandID, text string, found coordinator.Finding) (lease.Answer, bool, error) {
	if err := p.May(access.ForceRelease); err != nil {
		return lease.Answer{}, false, err
	}
	if err := coordinator.CheckFinding(found); err != nil {
		return lease.Answer{}, false, err
	}
	view, err := c.loadScopeWithRole(ctx, p, access.ForceRelease, text)
	if err != nil {
		return lease.Answer{}, false, err
	}
	request := lease.ResolveRequest{
		Actor:       p.Principal(),
		Resolutions: found.Resolutions,
		Reopen:      found.Reopen,
		Seen:        found.Seen,
		Without:     found.Without,
		Reason:      found.Reason,
	}
	if err := c.core.AddSilentNodes(ctx, view.Record.Scope, &request); err != nil {
		return lease.Answer{}, false, err
	}
	sum := coordinator.Digest("resolve", []any{text, found})
	if former, ok := coordinator.ToFormerFinding(found); ok {
		sum = sum.WithFormer([]any{text, former})
	}
	a, replayed, err := c.runOperatorDecision(ctx, p, commandID, text, sum, found.Seen, func(s scope.Scope) decide.Action { return decide.Resolve(s, request) })
	if err == nil {
		a, err = c.explainUnstored(ctx, p, text, found.Resolutions, a)
	}
	return a, replayed, err
}

// explainUnstored adds what was decided before to an answer that has stored nothing, and refuses a contradiction.
// The user must have the role to reopen the scope.
func (c *Coordinator) explainUnstored(ctx context.Context, p access.Operator, text string, said []lease.Resolution, a lease.Answer) (lease.Answer, error) {
	if a.Code == lease.Done || a.Reason == lease.OtherSite {
		return a, nil
	}
	s, err := input.ParseScope("scope", text)
	if err != nil {
		return a, err
	}
	explained, err := c.core.ExplainUnstored(ctx, coordinator.UnstoredFinding{Scope: s, Actor: p.Principal(), Resolutions: said, Answer: a})
	explained.Detail = ViewOf(p).Text(explained.Detail)
	return explained, err
}

// MaxReopened is how many scopes one decision may name.
const MaxReopened = 1000

// Denied is the reason for a scope that the user may not reopen, or cannot see.
const Denied lease.Reason = "denied"

// Reopening is one decision of an operator about closed scopes.
type Reopening struct {
	CommandID string
	Scopes    []Checked
	Seen      string   // what the user has checked
	Without   []string // nodes whose reports are not waited for, after a data loss
}

// Checked is a closed scope as the user saw it.
type Checked struct {
	Scope       string
	Epoch       epoch.Epoch
	Resolutions []lease.Resolution // for the effects that its checklist requires

	NamesAllEffects bool // the user has seen no final checklist
}

// Reopened is the response for one scope.
type Reopened struct {
	Scope    string
	Answer   lease.Answer
	Replayed bool
}

// IsRecorded reports whether this very request has stored the reopening and its text.
func (r Reopened) IsRecorded() bool { return r.Answer.Code == lease.Done && !r.Replayed }

// Open reports whether the scope is open now, by this decision or before it. It is false after a
// contradiction, so that no caller goes on as if its outcome were stored.
func (r Reopened) Open() bool {
	return r.Answer.Code == lease.Done || r.Answer.Code == lease.AlreadyEnded
}

// Reopen decides each scope by itself, and responds in the order of the request. A scope that is
// refused stays as it was. After an error some scopes may be open: the same request with the same
// command id finishes the others.
func (c *Coordinator) Reopen(ctx context.Context, p access.Operator, r Reopening) ([]Reopened, error) {
	r.Seen = strings.TrimSpace(r.Seen)
	scopes, err := r.validateAndParseScopes(p)
	if err != nil {
		return nil, err
	}
	out := make([]Reopened, len(scopes))
	var commands []decide.Command
	var sent []int // for each command, the index of its scope
	silent := silentNodeCache{}
	for i, s := range scopes {
		out[i].Scope = s.String()
		cmd, refusal, err := c.buildReopenCommand(ctx, p, r, r.Scopes[i], s, silent)
		switch {
		case err != nil:
			return nil, err
		case refusal.Code != "":
			out[i].Answer = refusal
		default:
			commands = append(commands, cmd)
			sent = append(sent, i)
		}
	}
	for i, reply := range c.cfg.Engine.DoAll(ctx, commands) {
		at := sent[i]
		one := &out[at]
		failure := reply.Err
		if failure == nil {
			one.Replayed = reply.Result.Replayed
			one.Answer, failure = c.explainReopening(ctx, p, one.Scope, r.Scopes[at].Resolutions, reply.Result.Answer)
		}
		if failure != nil {
			err = fmt.Errorf("reopen %s: %w", one.Scope, failure)
			continue
		}
		c.logReopened(p, r.Seen, *one)
	}
	return out, err
}

func (c *Coordinator) explainReopening(ctx context.Context, p access.Operator, text string, said []lease.Resolution, a lease.Answer) (lease.Answer, error) {
	if a.Reason == lease.ScopeQuarantined {
		a.Detail = "a quarantined scope needs the role " + string(access.Admin) + ", which " + p.Name + " lacks on it"
	}
	return c.explainUnstored(ctx, p, text, said, a)
}

// buildReopenCommand returns the command for one scope, or its refusal.
func (c *Coordinator) buildReopenCommand(ctx context.Context, p access.Operator, r Reopening, one Checked, s scope.Scope, silent silentNodeCache) (cmd decide.Command, refusal lease.Answer, err error) {
	if err := p.MayOn(access.ForceRelease, s.String()); err != nil {
		return cmd, lease.Answer{Code: lease.Rejected, Reason: Denied, Detail: err.Error()}, nil
	}
	id, err := c.core.IdentifyCommand(p.Principal(), r.CommandID, coordinator.Digest("reopen", []any{s, one.Epoch, one.Resolutions, r.Seen, r.Without}))
	if err != nil {
		refusal, _, err = coordinator.RefuseCommand(err)
		return cmd, refusal, err
	}
	id.ID += "/" + s.ID().String() // each scope is a command of its own
	if other := c.core.Facts(c.StoreNow()).CheckOwnedHere(s); other != nil {
		return cmd, *other, nil
	}
	view, err := c.core.Scope(ctx, s)
	if err != nil {
		return cmd, refusal, err
	}
	site, err := c.readSiteState(ctx, view.Record)
	if err != nil {
		return cmd, refusal, err
	}
	unseen := site.Unseen
	if unseen && one.Epoch == 0 { // no list has it, so the user has seen no epoch
		one.Epoch = view.Record.Epoch
	}
	isClosedUnused := unseen || view.Record.Forgotten // by a takeover or a data loss
	if view.Record.Epoch == 0 && !isClosedUnused {
		return cmd, lease.Answer{Code: lease.Rejected, Reason: lease.NotBlocked, Detail: "the scope was never used"}, nil
	}
	found := lease.ResolveRequest{Actor: p.Principal(), Resolutions: one.Resolutions, Seen: r.Seen, ForgottenAt: view.Record.ForgottenAt}
	found.NamesAllEffects = one.NamesAllEffects || len(r.Without) > 0 // without a report, no checklist is final
	found.Silent, err = silent.silentNodes(ctx, c.core, view.Record)
	if len(found.Silent) > 0 {
		found.Without, found.Reason = r.Without, "they are not waited for"
	}
	return id.WithAction(decide.Reopen(s, lease.ReopenRequest{
		Epoch:       one.Epoch,
		LeaseID:     c.cfg.NewID(),
		Quarantined: p.MayOn(access.Admin, s.String()) == nil,
		Finding:     found,
		Decision:    r.groupDecisionID(),
	})), refusal, err
}

func (c *Coordinator) logReopened(p access.Operator, seen string, r Reopened) {
	if !r.Replayed {
		c.cfg.Log.Warn("decided by an operator", zap.String("action", "reopen"), zap.String("scope", r.Scope), zap.Stringer("epoch", r.Answer.Epoch),
			zap.String("actor", p.Principal()), zap.String("reason", seen), zap.String("state", string(r.Answer.Code)), zap.String("detail", r.Answer.Detail))
	}
}

// validateAndParseScopes returns the scopes of a request that is well formed.
func (r Reopening) validateAndParseScopes(p access.Operator) ([]scope.Scope, error) {
	if err := p.May(access.ForceRelease); err != nil {
		return nil, err
	}
	if len(r.Scopes) == 0 || len(r.Scopes) > MaxReopened {
		return nil, &input.Error{Field: "scopes", Value: fmt.Sprint(len(r.Scopes)), Problem: fmt.Sprintf("must name 1 to %d scopes", MaxReopened)}
	}
	for _, node := range r.Without {
		if err := input.CheckNode(node); err != nil {
			return nil, err
		}
	}
	scopes, named := make([]scope.Scope, len(r.Scopes)), map[scope.Scope]bool{}
	for i, one := range r.Scopes {
		field := fmt.Sprintf("scopes[%d].scope", i)
		s, err := input.ParseScope(field, one.Scope)
		if err != nil {
			return nil, err
		}
		if named[s] {
			return nil, &input.Error{Field: field, Value: one.Scope, Problem: "must be named once"}
		}
		if err := coordinator.CheckFinding(coordinator.Finding{Resolutions: one.Resolutions, Reopen: true, Seen: r.Seen}); err != nil {
			return nil, err
		}
		scopes[i], named[s] = s, true
	}
	return scopes, nil
}
