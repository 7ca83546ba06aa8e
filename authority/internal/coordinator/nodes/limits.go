package nodes

import (
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
)

// planWithinQuotas plans a request within the grants, quotas and rates of its node and tenants. Their
// refusals are commands too, so that a retry gets the first response from any replica (I7).
func (c *Coordinator) planWithinQuotas(caller Caller, id decide.Command, s decide.Submission) Plan {
	for _, wantedScope := range s.Waiter.Asks {
		if denied := c.core.CheckMayAcquire(caller.Node, wantedScope.Scope); denied != nil && !s.Waiter.AsksForDevices() { // each device is checked when it is chosen
			return c.planDenial(id, s, denied)
		}
	}
	r := quota.Request{Waiter: s.Waiter, NodeTenants: caller.Tenants, Waits: s.Wait > 0 && s.Waiter.Mode != lease.ModeRejectNew}
	for _, g := range s.GivesUp {
		r.GivesUp = append(r.GivesUp, g.Scope.Tenant())
	}
	ticket, cmd := c.cfg.Quotas.Admit(r), id
	switch {
	case ticket.Refusal == nil:
		cmd.Action = decide.Submit(s)
	case ticket.OnlyWaiting:
		cmd.Action = decide.SubmitUnqueued(s, *ticket.Refusal)
	default:
		cmd.Action = decide.Limit(s.Waiter, *ticket.Refusal)
	}
	if ticket.Depth > 0 {
		cmd.Action = decide.SubmitBeyondQuota(s, ticket.Depth, cmd.Action)
	}
	return Plan{command: &cmd, after: func(a lease.Answer, replayed bool, err error) { c.cfg.Quotas.Settle(ticket, a, replayed, err) }}
}

// planDenial refuses a request for a scope that no grant of its node covers.
func (c *Coordinator) planDenial(id decide.Command, s decide.Submission, why error) Plan {
	return Plan{command: new(id.WithAction(decide.Limit(s.Waiter, notAllowedRefusal(why)))), after: c.newDenialRecorder(s.Waiter.Node, s.Waiter.Holder)}
}

func notAllowedRefusal(why error) lease.Answer {
	return lease.Answer{Code: lease.Rejected, Reason: lease.NotAllowed, Detail: why.Error()}
}

// newDenialRecorder returns the Plan.after that counts and logs a denial.
func (c *Coordinator) newDenialRecorder(node string, holder lease.Holder) func(lease.Answer, bool, error) {
	return func(a lease.Answer, replayed bool, _ error) {
		if a.Reason == lease.NotAllowed && !replayed {
			c.metrics.denied.Inc()
			c.cfg.Log.Warn("request denied", zap.String("node", node), zap.Stringer("holder", holder), zap.String("reason", a.Detail))
		}
	}
}
