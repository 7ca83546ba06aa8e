package azure

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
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

// stage is a stage, or the jobs of a file without stages.
type stage struct {
	at           plan.Position
	name         *yamltree.Node
	ownBehavior  *yamltree.Node   // its lockBehavior
	behavior     *yamltree.Node   // its own, or that of the pipeline
	inherited    []*yamltree.Node // those of all places that use its file
	members      []plan.Member
	environments []*yamltree.Node
	unknownKeys  []string
	partial      bool // a template has or changes some of its jobs
}

// stageList returns the stages of a file, or those that it passes to the template that it extends.
func stageList(root *yamltree.Node) *yamltree.Node {
	return cmp.Or(root.Get("stages"), root.Get("extends", "parameters", "stages"))
}

func (r reader) readStages(f *sourceFile) []stage {
	root := f.root
	behavior := cmp.Or(r.readLockBehavior(root), r.inheritedBehavior(f))
	if stageList(root) == nil {
		s := stage{at: root.At, behavior: behavior, inherited: f.inherited, partial: f.used}
		r.readJobs(&s, root, root.Get("pool"))
		return []stage{s}
	}
	var out []stage
	for _, n := range flattenTemplateList(stageList(root), listItem{}) {
		if n.Get("template").Exists() {
			continue
		}
		s := stage{at: n.At, name: n.Get("stage"), ownBehavior: r.readLockBehavior(n.Node), unknownKeys: n.UnknownKeys(knownStageKeys), partial: root.Get("stages") == nil}
		s.behavior, s.inherited = cmp.Or(s.ownBehavior, behavior), f.inherited
		r.readJobs(&s, n.Node, cmp.Or(n.Get("pool"), root.Get("pool")))
		out = append(out, s)
	}
	return out
}

// readLockBehavior returns the setting of a pipeline or a stage, or nil.
func (r reader) readLockBehavior(n *yamltree.Node) *yamltree.Node {
	behavior := n.Get("lockBehavior")
	if !behavior.Exists() {
		return nil
	}
	r.read[behavior] = true
	return behavior
}

func (r reader) readJobs(s *stage, n, pool *yamltree.Node) {
	for _, job := range flattenTemplateList(n.Get("jobs"), listItem{}) {
		r.read[job.Node] = true
		id := cmp.Or(job.Get("job"), job.Get("deployment"), job.Get("template")).Text()
		strategy, environment := job.Get("strategy"), job.Get("environment")
		s.members = append(s.members, plan.Member{
			At: job.At, Title: fmt.Sprintf("job %.100s", id), Work: readWork(job.Node, pool),
			ID:       id,
			Needs:    job.Get("dependsOn").Texts(),
			Repeats:  job.repeats || len(strategy.UnknownKeys([]string{"runOnce"})) > 0 || environment.Get("resourceType") != nil,
			Optional: job.optional || job.Get("condition").Exists() || job.Get("continueOnError").Exists(),
			Opaque:   job.Get("template").Exists() || cmp.Or(job.Get("pool"), pool).Text() == "server",

			FailureGuard: failureGuard(job.Get("condition")),
		})
		s.partial = s.partial || job.Get("template").Exists()
		if environment.Exists() {
			s.environments = append(s.environments, cmp.Or(environment.Get("name"), environment))
		}
		for _, entry := range job.Entries() {
			if hidden := entry.Get("environment"); hidden != nil && strings.HasPrefix(entry.Key, "${{") {
				r.plan.LeaveOutLockf(hidden.At, "environment depends on a template expression")
			}
		}
	}
}

// requiresSuccess matches a condition that begins with the default one, which any condition replaces.
var requiresSuccess = regexp.MustCompile(`(?i)^\s*(and\s*\(\s*)?succeeded\s*\(\s*\)`)

// failureGuard returns plan.Member.FailureGuard for the condition of a job.
func failureGuard(condition *yamltree.Node) string {
	if !condition.Exists() || requiresSuccess.MatchString(condition.Text()) {
		return ""
	}
	return "let it depend on that job, and add `succeeded('THAT_JOB')` to its `condition`"
}
