package azure

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/convert/yamltree"
)

// item is an item of a list, with the template expressions around it.
type item struct {
	*yamltree.Node
	optional, repeats bool
}

// items returns the items of a list, also those below ${{ if }} and ${{ each }}.
func items(list *yamltree.Node, around item) []item {
	var out []item
	for _, n := range list.List() {
		entries := n.Entries()
		if len(entries) == 0 || !strings.HasPrefix(entries[0].Key, "${{") || !entries[0].IsList() {
			out = append(out, item{n, around.optional, around.repeats})
			continue
		}
		for _, inner := range entries {
			each := strings.HasPrefix(strings.TrimSpace(strings.TrimPrefix(inner.Key, "${{")), "each")
			out = append(out, items(inner, item{optional: true, repeats: around.repeats || each})...)
		}
	}
	return out
}

// stage is a stage, or the jobs of a pipeline without stages.
type stage struct {
	at           plan.Place
	name         *yamltree.Node
	own          *yamltree.Node // its lockBehavior
	behavior     *yamltree.Node // its own, or that of the pipeline
	members      []plan.Member
	environments []*yamltree.Node
}

func (r reader) readStages(root *yamltree.Node) []stage {
	p, behavior := r.plan, r.lockBehavior(root)
	noteTemplate(p, root.Get("extends"))
	list := cmp.Or(root.Get("stages"), root.Get("extends", "parameters", "stages"))
	if list == nil {
		s := stage{at: root.At, behavior: behavior}
		s.readJobs(p, root)
		return []stage{s}
	}
	var out []stage
	for _, n := range items(list, item{}) {
		if noteTemplate(p, n.Node) {
			continue
		}
		s := stage{at: n.At, name: n.Get("stage"), own: r.lockBehavior(n.Node)}
		s.behavior = cmp.Or(s.own, behavior)
		s.readJobs(p, n.Node)
		out = append(out, s)
	}
	return out
}

// lockBehavior returns the setting of a pipeline or a stage, or nil.
func (r reader) lockBehavior(n *yamltree.Node) *yamltree.Node {
	behavior := setting(r.plan, n, "lockBehavior")
	if behavior != nil {
		r.unused[behavior] = true
	}
	return behavior
}

func (s *stage) readJobs(p *plan.Plan, n *yamltree.Node) {
	for _, job := range items(n.Get("jobs"), item{}) {
		id := cmp.Or(job.Get("job"), job.Get("deployment"), job.Get("template")).Text()
		strategy := job.Get("strategy")
		s.members = append(s.members, plan.Member{
			Job: plan.Job{At: job.At, Title: fmt.Sprintf("job %.100s", id)}, ID: id, Needs: job.Get("dependsOn").Texts(), Commands: countSteps(job.Node),
			Repeats:  job.repeats || cmp.Or(strategy.Get("matrix"), strategy.Get("parallel"), strategy.Get("rolling"), strategy.Get("canary")) != nil,
			Optional: job.optional || job.Get("condition").Exists(),
			Opaque:   noteTemplate(p, job.Node) || job.Get("pool").Text() == "server",
		})
		if environment := setting(p, job.Node, "environment"); environment.Exists() {
			s.environments = append(s.environments, cmp.Or(environment.Get("name"), environment))
		}
	}
}

// setting returns a key of a map, or nil. It adds a note if the key stands below a template expression.
func setting(p *plan.Plan, n *yamltree.Node, key string) *yamltree.Node {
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

func noteTemplate(p *plan.Plan, n *yamltree.Node) bool {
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
		for _, step := range items(entry, item{}) {
			if step.Get("checkout") == nil && step.Get("download") == nil {
				count++
			}
		}
	}
	return count
}
