package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// buildRequest returns what a job asks for.
func (j *Job) buildRequest() node.Start {
	plan := &j.plan
	scopeRequests := j.listAsks()
	keys := make([]ownership.Key, len(scopeRequests))
	for i := range keys {
		copy(keys[i][:], j.host.newName())
	}
	scopeRequests[0].Units, scopeRequests[0].Reservation = plan.Units, j.host.Site.Person.Reservation(plan.Reservation)
	r := node.Request{
		Ask: scopeRequests[0], More: scopeRequests[1:], Holder: lease.Holder{Kind: lease.HolderRun, ID: plan.Job}, Purpose: j.purpose,
		Wait: plan.Wait, Binding: j.binding(""), Claims: !plan.Bound, Job: j.id, Callers: j.listCallers(),
		Manner: node.Manner{Patient: plan.Patient, Priority: plan.Priority, Lineage: j.lineage, Heir: plan.After != ""},
	}
	switch {
	case plan.Supersede:
		r.Mode = lease.ModeCancelPrevious
	case plan.Latest:
		r.Mode = lease.ModeLatest
	}
	r.KeepFor = plan.KeepFor
	r.IfKept = plan.IfKept
	r.Ordinal = uint64(plan.Ordinal)
	r.CheckFor = j.checkedRequest()
	r.Grace = j.isGated() || plan.Command && !plan.Bound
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
	if whole := j.parent.lineageAtNode(); plan.Keyless && whole != "" {
		r.Parent, r.Lineage = ownership.Key{}, whole+"/"+plan.Job
	}
	return node.Start{Request: r, Keys: keys}
}

func (j *Job) listAsks() (all []node.Ask) {
	queue, _ := device.Queue(site.Tenant)
	for _, model := range j.plan.Any {
		all = append(all, node.Ask{Scope: queue, Labels: device.Labels("model=" + model)})
	}
	for _, name := range j.plan.Scopes {
		all = append(all, node.Ask{Scope: site.Scope(name)})
	}
	return all
}

// checkDevices judges that a job has the devices that it has asked for. Its plan names them from now on.
func (j *Job) checkDevices() {
	for i, model := range j.plan.Any {
		name := site.NameOf(j.grants[i].Scope())
		if !slices.Contains(j.host.Site.Devices(model), name) || slices.Contains(j.plan.Scopes, name) {
			j.host.judge.Break("I8", "%s has asked for another device of the model %s, and has got %s", j, model, j.grants[i])
		}
		j.host.notes.Count(story.DeviceChosen)
		j.plan.Scopes = append(j.plan.Scopes, name)
	}
}

func (j *Job) binding(work string) node.Binding {
	if j.isAcquire() {
		return node.Binding{Detach: j.plan.Acquire}
	}
	b := node.Binding{Stream: !j.plan.Bound, Work: work, Supervised: work != "" && !j.plan.Unkillable}
	b.Pausable = work != "" && j.host.settings.Grace > 0
	if j.plan.Bound || work != "" {
		b.PID = j.pid
	}
	return b
}
