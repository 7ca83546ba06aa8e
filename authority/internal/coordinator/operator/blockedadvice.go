package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// explainBlock adds what the advice for a blocked scope needs.
func (c *Coordinator) explainBlock(ctx context.Context, p access.Person, view store.ScopeView, x *Explanation) error {
	if view.Record.State != lease.Blocked {
		return nil
	}
	left, err := c.core.Left(ctx, view)
	if err != nil {
		return err
	}
	x.OpenEffects = lease.UnresolvedEffects(left.Effects)
	x.MayReopen = p.MayOn(access.ForceRelease, x.Scope.String()) == nil
	return nil
}

func adviseBlocked(x Explanation) []string {
	out := []string{fmt.Sprintf("%s is blocked: %s.", x.Scope, x.Reason)}
	if slices.ContainsFunc(x.Unsettled, func(l lease.Lease) bool { return !l.Accounted }) {
		out = append(out, "When its node comes back and every write has an outcome, the scope reopens by itself.")
	}
	out = append(out, adviseReopen(x))
	if prevention := lease.BlockPrevention(x.OpenEffects); prevention != "" {
		out = append(out, prevention+".")
	}
	return out
}

// adviseAfterLostStore is for a scope that only an operator can open after a data loss.
func adviseAfterLostStore(x Explanation) []string {
	return []string{
		"The store and its restore marker were lost. The scope may have been blocked, quarantined or frozen, and it does not reopen by itself.",
		adviseReopen(x),
	}
}

// adviseReopen returns the one step that the reader has the right to take.
func adviseReopen(x Explanation) string {
	if !x.MayReopen {
		return lease.AskOperator + "."
	}
	record := lease.Record{Scope: x.Scope, Epoch: x.Epoch}
	return "Check the provider, then: " + lease.ReopenCommand(record, x.OpenEffects, x.Silent)
}
