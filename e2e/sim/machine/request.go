package machine

import (
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// request returns what a job asks for.
func (j *Job) request() node.Start {
	plan := &j.plan
	scopeRequests, keys := make([]node.Ask, len(plan.Scopes)), make([]ownership.Key, len(plan.Scopes))
	for i, name := range plan.Scopes {
		scopeRequests[i].Scope = site.Scope(name)
		copy(keys[i][:], j.host.newName())
	}
	scopeRequests[0].Units, scopeRequests[0].Reservation = plan.Units, j.host.Site.Person.Reservation(plan.Reservation)
	r := node.Request{
		Ask: scopeRequests[0], More: scopeRequests[1:], Holder: lease.Holder{Kind: lease.HolderRun, ID: plan.Job}, Purpose: j.purpose,
		Wait: plan.Wait, Binding: j.binding(""), Claims: !plan.Bound,
		Manner: node.Manner{Patient: plan.Patient, Priority: plan.Priority, Lineage: j.lineage, Heir: plan.After != ""},
	}
	switch {
	case plan.Supersede:
		r.Mode = lease.ModeCancelPrevious
	case plan.Latest:
		r.Mode = lease.ModeLatest
	}
	r.KeepFor, r.IfKept, r.Ordinal = plan.KeepFor, plan.IfKept, uint64(plan.Ordinal)
	if plan.Rollback {
		r.Operation = lease.OpRollback
	}
	if plan.Override {
		r.Override = "hotfix"
	}
	if j.parent != nil && len(j.parent.keys) > 0 {
		r.Parent = j.parent.keys[0]
	}
	if _, known := j.host.process.node.Held(r.Parent); j.parent != nil && !known {
		r.Lineage = plan.Job // a request without a lineage is in no search for deadlocks
	}
	return node.Start{Request: r, Keys: keys}
}

func (j *Job) binding(work string) node.Binding {
	b := node.Binding{Stream: !j.plan.Bound, Work: work, Supervised: work != "" && !j.plan.Unkillable}
	b.Pausable = work != "" && j.host.settings.Grace > 0
	if j.plan.Bound || work != "" {
		b.PID = j.pid
	}
	return b
}
