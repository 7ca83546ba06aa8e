package nodes

import (
	"cmp"
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ForeignTenant is the reason of a request for a scope outside the caller's
// tenants.
const ForeignTenant = lease.ForeignTenant

// Request is what every command of a session carries.
type Request struct {
	CommandID string
	Session   string // the one registered on the caller's stream
	Nonce     string
}

// Ref names one lease of the caller.
type Ref struct {
	Request
	Scope string
	Lease string
	Epoch epoch.Epoch
}

func (r Ref) toLeaseRef() lease.Ref {
	return lease.Ref{Session: r.Session, Nonce: r.Nonce, Lease: r.Lease, Epoch: r.Epoch}
}

// Claim turns a grant into ownership.
func (c *Coordinator) Claim(ctx context.Context, caller Caller, r Ref) (lease.Answer, bool, error) {
	return c.Run(ctx, c.PlanClaim(caller, r))
}

// PlanClaim prepares Claim.
func (c *Coordinator) PlanClaim(caller Caller, r Ref) Plan {
	p := c.planScopeCommand(caller, r.Request, r.Scope, coordinator.Digest("claim", []any{r.Session, r.Scope, r.Lease, r.Epoch}),
		func(s scope.Scope) decide.Action { return decide.Claim(s, r.toLeaseRef()) })
	p.namesPolicy = true
	return p
}

// Renew moves the lease's own limit to extend from now.
func (c *Coordinator) Renew(ctx context.Context, caller Caller, r Ref, extend time.Duration) (lease.Answer, bool, error) {
	if extend <= 0 {
		return lease.Answer{}, false, &input.Error{Field: "extend", Value: extend.String(), Problem: "must be above 0"}
	}
	return c.runScopeCommand(ctx, caller, r.Request, r.Scope, coordinator.Digest("renew", []any{r.Session, r.Scope, r.Lease, r.Epoch, extend}),
		func(s scope.Scope) decide.Action { return decide.Renew(s, r.toLeaseRef(), extend) })
}

// Ending is how a holder ends a lease.
type Ending struct {
	Why        lease.EndReason
	Quiescence lease.Quiescence
	Succeeded  bool          // requests with a lower ordinal are outdated from now on
	HandOnTo   string        // the request that gets the scope next; empty: the first that waits
	KeepFor    time.Duration // the scope stays with the lineage of the lease; 0: it does not
	Unfenced   bool          `json:"-"` // the sidecar admitted no request. Not in the digest: a retry after a restart lacks it

	Delegation lease.DelegationRequest `json:"-"` // not in the digest, because an older replica ignores it

	// These are only shown to users. They are not in the digest: a retry after a restart lacks them.
	Result     lease.JobResult  `json:"-"`
	SentWrites lease.WriteCount `json:"-"`
}

// Release ends a lease on its holder's quiescence receipt.
func (c *Coordinator) Release(ctx context.Context, caller Caller, r Ref, e Ending) (lease.Answer, bool, error) {
	return c.Run(ctx, c.PlanRelease(caller, r, e))
}

// PlanRelease prepares Release.
func (c *Coordinator) PlanRelease(caller Caller, r Ref, e Ending) Plan {
	if e.Why != lease.Released && e.Why != lease.CallerGone {
		return errorPlan(&input.Error{Field: "why", Value: input.Clip(string(e.Why)), Problem: "must be released or caller-gone"})
	}
	if err := cmp.Or(input.CheckQuiescence(e.Quiescence), e.checkKeep(), e.checkDelegation()); err != nil {
		return errorPlan(err)
	}
	if e.HandOnTo != "" {
		if err := input.CheckULID("hand_on_to", e.HandOnTo); err != nil {
			return errorPlan(err)
		}
	}
	sum := coordinator.Digest("release", e.digestFields(r.Session, r.Scope, r.Lease, r.Epoch, e.Why, e.Quiescence.Unknown, e.Succeeded, e.HandOnTo))
	p := c.planScopeCommand(caller, r.Request, r.Scope, sum, func(s scope.Scope) decide.Action {
		release := lease.ReleaseRequest{Ref: r.toLeaseRef(), Why: e.Why, Quiescence: e.Quiescence, Succeeded: e.Succeeded, Unfenced: e.Unfenced}
		release.Result = e.Result
		release.SentWrites = e.SentWrites
		if e.HandOnTo != "" {
			return decide.HandOn(s, release, e.HandOnTo)
		}
		if e.KeepFor == 0 && c.mayDelegate(caller, r.Session, s) {
			return decide.WithDelegation(decide.Release(s, release), e.Delegation)
		}
		return e.addKeepToRelease(r, decide.Release(s, release))
	})
	if e.Delegation.Uses > 0 {
		p.after = c.countDelegation
	}
	return p
}

// runScopeCommand checks what all commands of a session on one scope have in common,
// and runs the action.
func (c *Coordinator) runScopeCommand(ctx context.Context, caller Caller, r Request, text string, sum coordinator.Digests,
	action func(scope.Scope) decide.Action,
) (lease.Answer, bool, error) {
	return c.Run(ctx, c.planScopeCommand(caller, r, text, sum, action))
}

func (c *Coordinator) planScopeCommand(caller Caller, r Request, text string, sum coordinator.Digests, action func(scope.Scope) decide.Action) Plan {
	s, err := input.ParseScope("scope", text)
	if err != nil {
		return errorPlan(err)
	}
	if err := access.NodeMay(caller.Node, caller.Tenants, s); err != nil {
		return resultPlan(coordinator.Refuse(ForeignTenant, err.Error()))
	}
	id, err := c.core.IdentifyCommand(caller.principal(), r.CommandID, sum)
	if err != nil {
		return resultPlan(coordinator.RefuseCommand(err))
	}
	return Plan{command: new(id.WithAction(action(s)))}
}
