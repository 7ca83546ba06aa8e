package azure

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// The keys that mean the same with a line as with a lock, or that the reader converts.
var (
	knownStageKeys = []string{"stage", "displayName", "pool", "dependsOn", "condition", "variables", "jobs", "lockBehavior", "trigger", "isSkippable"}
	knownJobKeys   = []string{
		"job", "deployment", "displayName", "dependsOn", "condition", "continueOnError", "timeoutInMinutes", "cancelTimeoutInMinutes",
		"variables", "strategy", "pool", "workspace", "environment", "steps", "container",
	}
	knownStepKeys = []string{"script", "bash", "displayName", "name", "env", "workingDirectory", "timeoutInMinutes"}
)

// macro is replaced by Azure before the shell can take it for a command.
var macro = regexp.MustCompile(`\$\([\w.]+\)`)

// readWork returns the steps of a job and of all hooks of its strategy. pool is that of its stage or pipeline.
func readWork(job, pool *yamltree.Node) plan.Work {
	w := plan.Work{Unknown: job.UnknownKeys(knownJobKeys), Runners: cmp.Or(job.Get("pool"), pool).FirstTexts()}
	w.InContainer = job.Get("container").Exists()
	w.Deploys = job.Get("environment").Exists()
	addSteps(&w, job.Get("steps"))
	for n := range job.Get("strategy").All() {
		switch n.Key {
		case "steps":
			addSteps(&w, n)
		case "pool":
			w.Runners = append(w.Runners, n.FirstTexts()...)
		case "on": // its steps run only after a failure, or only after a success
			w.Unknown = append(w.Unknown, n.Key)
		}
	}
	if slices.ContainsFunc(w.Runners, func(label string) bool { return !parseValue(label).IsLiteral() }) {
		w.Unknown = append(w.Unknown, "pool with an expression")
	}
	return w
}

func addSteps(w *plan.Work, steps *yamltree.Node) {
	for _, step := range flattenTemplateList(steps, listItem{}) {
		switch command := cmp.Or(step.Get("bash"), step.Get("script")); {
		case command.Exists():
			w.Commands = append(w.Commands, macro.ReplaceAllString(command.Text(), "''"))
			w.Unknown = append(w.Unknown, step.UnknownKeys(knownStepKeys)...)
			if step.optional {
				w.Unknown = append(w.Unknown, "a step below a template expression")
			}
		case step.Get("checkout") != nil || step.Get("download") != nil: // they read what is fixed for the run
		case step.IsMap() && len(step.Entries()) > 0: // the first key is the kind of the step
			w.Unwrapped = append(w.Unwrapped, cmp.Or(cmp.Or(step.Get("task"), step.Get("template")).Text(), step.Entries()[0].Key))
		default:
			w.Unwrapped = append(w.Unwrapped, step.Text())
		}
	}
}

// noteVariableGroups adds a note for each variable group below n. A lockBehavior can be meant for the
// exclusive lock of such a group, which other stages and pipelines share.
func (r reader) noteVariableGroups(n *yamltree.Node) {
	for list := range n.All() {
		if list.Key != "variables" || !list.IsList() {
			continue
		}
		for _, item := range flattenTemplateList(list, listItem{}) {
			if group := item.Get("group"); group.Exists() {
				r.plan.Notef(group.At, "not converted: the variable group %.60q can have an exclusive lock; if it has, leave that check and lockBehavior in place", group.Text())
			}
		}
	}
}

// noteUnreadSettings adds a note for each setting of a file that limits runs, and is not converted.
func (r reader) noteUnreadSettings(root *yamltree.Node) {
	for _, setting := range []*yamltree.Node{root.Get("trigger", "batch"), root.Get("pr", "autoCancel")} {
		if on, _ := setting.Bool(); on {
			r.plan.Notef(setting.At, "not converted: %s decides which runs start; leave it in the file", setting.Key)
		}
	}
	for n := range root.All() {
		switch {
		case n.Key == "maxParallel":
			r.plan.Notef(n.At, "not converted: maxParallel limits the jobs of one run; leave it in the file")
		case r.read[n]:
		case n.Key == "lockBehavior":
			r.plan.LeaveOutLockf(n.At, "lockBehavior depends on a template expression or a parameter, or is no key of a pipeline or a stage")
		case n.Get("deployment") != nil && slices.ContainsFunc(n.Entries(), func(entry *yamltree.Node) bool { return entry.Key == "environment" || entry.Key == "strategy" }):
			r.plan.LeaveOutLockf(n.At, "this deployment is a parameter or depends on a template expression, so its stage is not known")
		}
	}
}
