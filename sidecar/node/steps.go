package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// A step is not repeated beside its own unknown attempt. The node says which steps may have made a call, and the
// journal stores them with its effect. So that fact ends with the outcome of the effect, or with its lease.

// EndedStep tells the journal how a step has ended, for a lease that its job still has.
type EndedStep struct {
	Lease  string
	Step   effect.Step
	Result lease.JobResult
}

// AttemptLeases are the leases under which an unknown outcome refuses the retry of a step. An ended lease with the
// policy reconcile is not among them, because it has blocked its scope.
type AttemptLeases struct {
	// Held are those that the job still has, and whose policy is reconcile.
	Held []string
	// Killed are those of killed steps. Only the record of that kill counts under them. There are none without Held.
	Killed []string
}

// isOfLargerJob reports whether a lease of its job can outlast r. A request can share a lease without being a member,
// as inside the hold of a program.
func (r *request) isOfLargerJob() bool {
	return len(r.members) > 0 || slices.ContainsFunc(r.holds, func(h *hold) bool { return h.shared })
}

func (r *request) listAttemptLeases() (leases AttemptLeases) {
	if !r.isOfLargerJob() {
		return leases
	}
	for _, member := range r.listJob() {
		for _, h := range member.holds {
			isNew := !slices.Contains(leases.Held, h.lease)
			if isNew && h.stage.isHeld() && h.blocksAfterUnknownOutcome() {
				leases.Held = append(leases.Held, h.lease)
			}
		}
	}
	if len(leases.Held) == 0 {
		return leases
	}
	for _, member := range r.listJob() {
		leases.Killed = append(leases.Killed, member.killedLeases...)
	}
	return leases
}

// blocksAfterUnknownOutcome is also true for a restored lease, until the authority has named its policy again.
func (h *hold) blocksAfterUnknownOutcome() bool {
	if h.term.Grant.Shared {
		return false
	}
	awaitsPolicy := h.fromRestart && h.term.OnUncleanEnd == ""
	return h.term.OnUncleanEnd == lease.ReconcileAfter || awaitsPolicy
}

// rememberIfStepWasKilled follows the end of the work under h. A kill is recorded only under the leases of the step
// itself, although its connections may have started work under the others.
func (n *jobs) rememberIfStepWasKilled(h *hold) {
	r := h.request
	wasKilled := h.activity != finished || h.ending.isExitOfSignal()
	if r.Binding.Step == "" || !wasKilled {
		return
	}
	blocksOwnScope := h.term.OnUncleanEnd == lease.ReconcileAfter
	if h.term.Grant.Shared || blocksOwnScope { // a shared holder changes nothing
		return
	}
	for _, first := range r.members.oldestFirst() {
		member := first.request
		if !slices.Contains(member.killedLeases, h.lease) {
			member.killedLeases = append(member.killedLeases, h.lease)
			n.storeRequest(member)
		}
	}
}

// isRunningStep reports whether r has a named command that may still act.
func (r *request) isRunningStep() bool {
	mayAct := func(h *hold) bool { return h.stage <= silencing }
	return r.Binding.Step != "" && slices.ContainsFunc(r.holds, mayAct)
}

// listRunningSteps returns the steps that may have made a call with a key of r. A step also uses the keys around it,
// as in the network of a confined run. It has no key of a step beside it, and those are no members.
func (r *request) listRunningSteps() (steps effect.Steps) {
	if !r.isOfLargerJob() {
		return ""
	}
	for _, member := range r.listJob() {
		if member.isRunningStep() {
			steps = steps.With(effect.Steps(member.Binding.Step))
		}
	}
	return steps
}

// reportIfStepEnded follows the end of the work under h. A step with several holds ends with the last one.
func (n *jobs) reportIfStepEnded(h *hold) {
	r := h.request
	if r.Binding.Step == "" || r.isRunningStep() {
		return
	}
	for _, member := range r.listJob() {
		for _, kept := range member.holds {
			if kept.stage.isHeld() {
				ended := EndedStep{Lease: kept.lease, Step: r.Binding.Step, Result: h.stepResultFor(kept)}
				n.work.EndedSteps = append(n.work.EndedSteps, ended)
			}
		}
	}
}

// stepResultFor returns what the release of h says about the connections under the lease of kept. A success counts
// as in settleConnectionsIfSucceeded.
func (h *hold) stepResultFor(kept *hold) lease.JobResult {
	if h.statesSuccess() && !kept.term.Confirm {
		return lease.JobResult{Status: lease.JobSucceeded}
	}
	return lease.JobResult{Interruption: h.ending.Result.Interruption}
}
