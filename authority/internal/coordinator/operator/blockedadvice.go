package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// explainBlock adds what the advice for a blocked or quarantined scope needs.
func (c *Coordinator) explainBlock(ctx context.Context, p access.Person, view store.ScopeView, x *Explanation) error {
	x.MayReopen = MayReopen(p, view.Record)
	if view.Record.State != lease.Blocked && view.Record.State != lease.Quarantined {
		return nil
	}
	left, err := c.core.Left(ctx, view)
	if err != nil {
		return err
	}
	x.OpenEffects = lease.UnresolvedEffects(left.Effects)
	return nil
}

// MayReopen reports whether p has the role that reopens the closed scope r.
func MayReopen(p access.Person, r lease.Record) bool {
	role := access.ForceRelease
	if r.State == lease.Quarantined {
		role = access.Admin
	}
	return p.MayOn(role, r.Scope.String()) == nil
}

// AskToReopen is the next step for a reader who may not reopen a scope in this state.
func AskToReopen(state lease.ScopeState) string {
	if state == lease.Quarantined {
		return "Ask an operator with the role " + string(access.Admin) + " to repair the scope and reopen it."
	}
	return lease.AskOperator + "."
}

func describeBlock(x Explanation) string { return fmt.Sprintf("%s is blocked: %s.", x.Scope, x.Reason) }

func adviseBlocked(x Explanation) []string {
	out := []string{describeBlock(x)}
	if slices.ContainsFunc(x.Unsettled, func(l lease.Lease) bool { return !l.Accounted }) {
		out = append(out, "When its node comes back and every write has an outcome, the scope reopens by itself.")
	}
	awaitsReports := len(x.Silent) > 0 && x.TimePause > 0 // every node counts as silent during the pause
	if awaitsReports {
		left := coordinator.RoundForDisplay(x.TimePause)
		return append(out, fmt.Sprintf("The nodes report their unfinished requests in %s, and a scope without any then reopens by itself. Run this command again after that.", left))
	}
	out = append(out, adviseReopen(x, "Check the provider"))
	if prevention := lease.BlockPrevention(x.OpenEffects); prevention != "" {
		out = append(out, prevention+".")
	}
	return out
}

func adviseQuarantined(x Explanation) []string {
	return []string{
		fmt.Sprintf("%s is quarantined: %s.", x.Scope, x.Reason),
		adviseReopen(x, "Repair it"),
	}
}

// adviseAfterLostStore is for a scope that only an operator can open after a data loss.
func adviseAfterLostStore(x Explanation) []string {
	return []string{
		describeBlock(x),
		"The store and its restore marker were lost. The scope may have been blocked, quarantined or frozen, and it does not reopen by itself.",
		adviseReopen(x, "Check the provider"),
	}
}

// adviseReopen returns the one step that the reader has the right to take. first is what an operator
// does before the command.
func adviseReopen(x Explanation, first string) string {
	if !x.MayReopen {
		return AskToReopen(lease.ScopeState(x.State))
	}
	return first + ", then: " + reopenCommandLine(x)
}

func reopenCommandLine(x Explanation) string {
	record := lease.Record{Scope: x.Scope, Epoch: x.Epoch}
	return lease.ReopenCommand(record, x.OpenEffects, x.Silent)
}
