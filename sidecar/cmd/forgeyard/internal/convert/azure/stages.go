package azure

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/yamltree"
)

// listItem is an item of a list, with the template expressions around it.
type listItem struct {
	*yamltree.Node
	optional, repeats bool
}

// flattenTemplateList returns the items of a list, also those below ${{ if }} and ${{ each }}.
func flattenTemplateList(list *yamltree.Node, around listItem) []listItem {
	var out []listItem
	for _, n := range list.List() {
		entries := n.Entries()
		if len(entries) == 0 || !strings.HasPrefix(entries[0].Key, "${{") || !entries[0].IsList() {
			out = append(out, listItem{n, around.optional, around.repeats})
			continue
		}
		for _, inner := range entries {
			each := strings.HasPrefix(strings.TrimSpace(strings.TrimPrefix(inner.Key, "${{")), "each")
			out = append(out, flattenTemplateList(inner, listItem{optional: true, repeats: around.repeats || each})...)
		}
	}
	return out
}

// stage is a stage, or the jobs of a pipeline without stages.
type stage struct {
	at           plan.Place
	name         *yamltree.Node
	ownBehavior  *yamltree.Node // its readLockBehavior
	behavior     *yamltree.Node // its own, or that of the pipeline
	members      []plan.Member
	environments []*yamltree.Node
}

func (r reader) readStages(root *yamltree.Node) []stage {
	p, behavior := r.plan, r.readLockBehavior(root)
	noteIfTemplate(p, root.Get("extends"))
	list := cmp.Or(root.Get("stages"), root.Get("extends", "parameters", "stages"))
	if list == nil {
		s := stage{at: root.At, behavior: behavior}
		s.readJobs(p, root)
		return []stage{s}
	}
	var out []stage
	for _, n := range flattenTemplateList(list, listItem{}) {
		if noteIfTemplate(p, n.Node) {
			continue
		}
		s := stage{at: n.At, name: n.Get("stage"), ownBehavior: r.readLockBehavior(n.Node)}
		s.behavior = cmp.Or(s.ownBehavior, behavior)
		s.readJobs(p, n.Node)
		out = append(out, s)
	}
	return out
}

// readLockBehavior returns the setting of a pipeline or a stage, or nil.
func (r reader) readLockBehavior(n *yamltree.Node) *yamltree.Node {
	behavior := readSetting(r.plan, n, "lockBehavior")
	if behavior != nil {
		r.unusedBehaviors[behavior] = true
	}
	return behavior
}

func (s *stage) readJobs(p *plan.Plan, n *yamltree.Node) {
	for _, job := range flattenTemplateList(n.Get("jobs"), listItem{}) {
		id := cmp.Or(job.Get("job"), job.Get("deployment"), job.Get("template")).Text()
		strategy := job.Get("strategy")
		s.members = append(s.members, plan.Member{
			Job: plan.Job{At: job.At, Title: fmt.Sprintf("job %.100s", id)}, ID: id, Needs: job.Get("dependsOn").Texts(), Commands: countSteps(job.Node),
			Repeats:  job.repeats || cmp.Or(strategy.Get("matrix"), strategy.Get("parallel"), strategy.Get("rolling"), strategy.Get("canary")) != nil,
			Optional: job.optional || job.Get("condition").Exists(),
			Opaque:   noteIfTemplate(p, job.Node) || job.Get("pool").Text() == "server",
		})
		if environment := readSetting(p, job.Node, "environment"); environment.Exists() {
			s.environments = append(s.environments, cmp.Or(environment.Get("name"), environment))
		}
	}
}

// readSetting returns the value of a key, or nil. It adds a note if the key is nested under a
// template expression.
func readSetting(p *plan.Plan, n *yamltree.Node, key string) *yamltree.Node {
	for _, entry := range n.Entries() {
		if hidden := entry.Get(key); hidden != nil && strings.HasPrefix(entry.Key, "${{") {
			p.Notef(hidden.At, "not converted: %s depends on a template expression", key)
		}
	}
	if value := n.Get(key); value.Exists() {
		return value
	}
	return nil
}

func noteIfTemplate(p *plan.Plan, n *yamltree.Node) bool {
	template := n.Get("template")
	if template.Exists() {
		p.Notef(template.At, "not converted here: the template %.200q; convert its file too, if it has stages or deployments", template.Text())
	}
	return template.Exists()
}

// countSteps counts the steps of a job and of all hooks of its strategy, except checkouts and downloads.
func countSteps(n *yamltree.Node) (count int) {
	for _, entry := range n.Entries() {
		if entry.Key != "steps" {
			count += countSteps(entry)
			continue
		}
		for _, step := range flattenTemplateList(entry, listItem{}) {
			if step.Get("checkout") == nil && step.Get("download") == nil {
				count++
			}
		}
	}
	return count
}
