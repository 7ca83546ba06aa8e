package machine

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func (j *Job) listScopeRequests() (all []node.ScopeRequest) {
	queue, _ := device.Queue(site.Tenant)
	for _, model := range j.plan.Any {
		all = append(all, node.ScopeRequest{Scope: queue, Labels: device.Labels("model=" + model)})
	}
	for _, name := range j.plan.Scopes {
		all = append(all, node.ScopeRequest{Scope: site.Scope(name)})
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
