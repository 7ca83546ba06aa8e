package webhook

import (
	"context"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// addNextStep says what the event blocked asks of an operator, unless the scope has been reopened since.
func (s *Sender) addNextStep(ctx context.Context, m *message, ev *event, view store.ScopeView) error {
	r := view.Record
	if ev.kind != eventBlocked || r.State != lease.Blocked {
		return nil
	}
	if r.Forgotten { // the command depends on reports that are still to come
		m.NextStep = lease.AskOperator
		return nil
	}
	left, err := s.cfg.Core.Left(ctx, view)
	if err != nil {
		return err
	}
	c, err := operator.New(s.cfg.Core).JudgeEvidence(ctx, operator.View{}, left)
	if err != nil {
		return err
	}
	command := c.Checklist().Command(r)
	switch step := c.Verdict.Step; {
	case step == operator.StepRepairDevice:
		m.NextStep = "An operator repairs the device or its host. It returns to service when a retry of its reset succeeds"
	case step == operator.StepAwaitTime:
		m.NextStep = "It reopens by itself in about " + c.ReopensIn.String() + " (reopen_after)"
	case c.Cause == operator.CauseResetting:
		m.NextStep = strings.Join(operator.Advise(*c, false).Status, " ")
	case r.Epoch != ev.line.Epoch: // the command would reopen a block that this message does not describe
		m.NextStep = lease.AdviseAtBlock(m.Scope)
	case step == operator.StepResetByHand:
		m.NextStep = "An operator resets it by hand, then runs: " + command
	default:
		m.NextStep = "An operator checks the provider, then runs: " + command
		if outcome := c.Checklist().DescribeOutcome(lease.UnresolvedEffects(c.Calls)); outcome != "" {
			m.NextStep = outcome + ". " + m.NextStep
		}
		m.Prevention = c.Prevention()
	}
	return nil
}
