package webhook

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// addNextStep says what the event blocked asks of an operator, unless the scope has been reopened since.
func (s *Sender) addNextStep(ctx context.Context, m *message, ev *event, view store.ScopeView) error {
	r := view.Record
	if ev.kind != eventBlocked || r.State != lease.Blocked {
		return nil
	}
	if ev.isFailingReset() && !r.Forgotten {
		m.NextStep = "An operator repairs the device. It returns to service when a retry of its reset succeeds"
		return nil
	}
	// After a data loss, the command depends on reports that are still to come. After another
	// lease, it would reopen a block that this message does not describe.
	if r.Forgotten || r.Epoch != ev.line.Epoch {
		m.NextStep = lease.AskOperator
		return nil
	}
	left, err := s.cfg.Core.Left(ctx, view)
	if err != nil {
		return err
	}
	open := lease.UnresolvedEffects(left.Effects)
	command := left.Checklist.Command(r)
	if s.cfg.Core.FindPolicyInForce(r).OnUncleanEnd == lease.CleanAfter {
		m.NextStep = "An operator resets it by hand, then runs: " + command
		return nil
	}
	m.NextStep = "An operator checks the provider, then runs: " + command
	if outcome := left.Checklist.DescribeOutcome(open); outcome != "" {
		m.NextStep = outcome + ". " + m.NextStep
	}
	m.Prevention = lease.BlockPrevention(open)
	return nil
}
