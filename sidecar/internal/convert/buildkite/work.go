package buildkite

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// knownStepKeys mean the same with a line as with a group, or the reader converts them.
var knownStepKeys = []string{
	"command", "commands", "type", "label", "name", "key", "id", "identifier", "depends_on", "allow_dependency_failure", "if", "if_changed",
	"branches", "skip", "agents", "env", "secrets", "concurrency", "concurrency_group", "concurrency_method", "priority", "parallelism",
	"matrix", "retry", "soft_fail", "timeout_in_minutes", "artifact_paths", "cancel_on_build_failing", "notify", "plugins", "image",
}

// containerPlugin matches the plugins that run the command in a container.
var containerPlugin = regexp.MustCompile(`(^|/)(docker|docker-compose|kubernetes)(-buildkite-plugin)?(\.git)?(#|$)`)

func (s step) commands() []string { return cmp.Or(s.Get("command"), s.Get("commands")).Texts() }

// readWork returns the work of a step. A plugin can run before, after or in the place of the command.
func (s step) readWork(pipelineAgents *yamltree.Node) plan.Work {
	w := plan.Work{Commands: s.commands(), Unknown: s.UnknownKeys(knownStepKeys), Runners: cmp.Or(s.Get("agents"), pipelineAgents).FirstTexts()}
	var plugins []string
	for _, plugin := range s.Get("plugins").List() {
		if !plugin.IsMap() {
			plugins = append(plugins, plugin.Text())
		}
		for _, entry := range plugin.Entries() {
			plugins = append(plugins, entry.Key)
		}
	}
	for _, name := range plugins {
		w.Unwrapped = append(w.Unwrapped, "plugin "+name)
	}
	w.InContainer = s.Get("image").Exists() || slices.ContainsFunc(plugins, containerPlugin.MatchString)
	return w
}

// noteUnreadLocks adds a note for each lock that is no setting of a step, such as a group in the steps
// that a plugin uploads.
func noteUnreadLocks(p *plan.Plan, steps *yamltree.Node, all pipeline) {
	read := map[*yamltree.Node]bool{}
	for _, s := range all.steps {
		read[s.Get("concurrency_group")], read[s.group.Get("concurrency_group")] = true, true
		if strings.Contains(strings.Join(s.commands(), "\n"), "buildkite-agent lock") {
			p.LeaveOutLockf(s.At, "`buildkite-agent lock`, which excludes the jobs of one machine")
		}
	}
	for n := range steps.All() {
		if n.Key == "concurrency_group" && !read[n] {
			p.LeaveOutLockf(n.At, "this concurrency_group does not belong to a command step of the pipeline")
		}
	}
}
