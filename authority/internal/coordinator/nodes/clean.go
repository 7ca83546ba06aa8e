package nodes

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Cleaned ends a lease under which the caller's reset hook has run; failed says
// why it did not clean.
func (c *Coordinator) Cleaned(ctx context.Context, caller Caller, r Ref, e Ending, failed string) (lease.Answer, bool, error) {
	if err := cmp.Or(input.CheckQuiescence(e.Quiescence), e.checkKeep()); err != nil {
		return lease.Answer{}, false, err
	}
	if err := input.CheckOptionalText("failed", failed, input.MaxReason); err != nil {
		return lease.Answer{}, false, err
	}
	sum := coordinator.Digest("cleaned", e.digestFields(r.Session, r.Scope, r.Lease, r.Epoch, e.Quiescence.Unknown, e.Succeeded, failed))
	return c.runScopeCommand(ctx, caller, r.Request, r.Scope, sum, func(s scope.Scope) decide.Action {
		release := lease.ReleaseRequest{Ref: r.toLeaseRef(), Why: lease.Released, Quiescence: e.Quiescence, Succeeded: e.Succeeded}
		release.Result = e.Result
		release.SentWrites = e.SentWrites
		return e.addKeepToRelease(r, decide.Cleaned(s, lease.CleanedRequest{ReleaseRequest: release, Failed: failed}))
	})
}

// MaxPatterns bounds the reset hooks of one node.
const MaxPatterns = 1000

// maxPatternsPerQuery keeps a query below the depth that SQLite allows an expression.
const maxPatternsPerQuery = 100

// ToClean lists the blocked scopes that may be opened by a reset hook and that
// the caller has one for; patterns say of which scopes. It leaves out those whose healing hook must wait.
func (c *Coordinator) ToClean(ctx context.Context, caller Caller, patterns []string) ([]lease.Record, error) {
	hooks, canonical, err := parseHookPatterns(patterns)
	if err != nil {
		return nil, err
	}
	var within store.Selection
	if 0 < len(hooks) && len(hooks) <= maxPatternsPerQuery {
		within = store.Selection{canonical}
	}
	blocked, err := c.listAndWatchBlocked(ctx, caller, lease.Clean, within, func(s scope.Scope) bool {
		return c.cfg.Policies.Find(s).Policy.OnUncleanEnd == lease.CleanAfter && hooks.Admit(s)
	})
	if err != nil {
		return nil, err
	}
	blocked = slices.DeleteFunc(blocked, func(r lease.Record) bool { return c.core.FindPolicyInForce(r).OnUncleanEnd != lease.CleanAfter })
	blocked = slices.DeleteFunc(blocked, func(r lease.Record) bool { return c.core.Inventory().WasOfOtherNodes(r, caller.Node) })
	return c.dropPostponedResets(ctx, blocked)
}

func parseHookPatterns(patterns []string) (hooks scope.Patterns, canonical []string, err error) {
	if len(patterns) > MaxPatterns {
		return nil, nil, &input.Error{Field: "cleaning", Value: fmt.Sprint(len(patterns)), Problem: fmt.Sprintf("must be at most %d", MaxPatterns)}
	}
	hooks, canonical = make(scope.Patterns, len(patterns)), make([]string, len(patterns))
	for i, text := range patterns {
		if hooks[i], err = scope.ParsePattern(text); err != nil {
			return nil, nil, &input.Error{Field: fmt.Sprintf("cleaning[%d]", i), Value: input.Clip(text), Problem: err.Error()}
		}
		canonical[i] = hooks[i].String()
	}
	return hooks, canonical, nil
}
