package github

import (
	"cmp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// The keys that mean the same with a line as with `concurrency`, or that the reader converts.
var (
	knownJobKeys = []string{
		"name", "permissions", "needs", "if", "runs-on", "environment", "concurrency", "outputs", "env", "defaults", "steps",
		"timeout-minutes", "strategy", "continue-on-error", "container",
	}
	knownStepKeys = []string{"id", "name", "run", "env", "shell", "working-directory", "timeout-minutes"}
)

func readWork(workflow, job *yamltree.Node) plan.Work {
	w := plan.Work{Unknown: job.UnknownKeys(knownJobKeys), Runners: cmp.Or(job.Get("runs-on", "labels"), job.Get("runs-on")).Texts()}
	w.InContainer = job.Get("container").Exists()
	w.UnwrappedAdvice = "hold the scope with the Action and fence the step, as docs/guides/pipelines.md shows"
	w.Deploys = job.Get("environment").Exists()
	if slices.ContainsFunc(w.Runners, func(label string) bool { return !parseValue(label).IsLiteral() }) {
		w.Unknown = append(w.Unknown, "runs-on with an expression")
	}
	for _, step := range job.Get("steps").List() {
		switch {
		case step.Get("run").Exists():
			w.Commands = append(w.Commands, step.Get("run").Text())
			w.Unknown = append(w.Unknown, step.UnknownKeys(knownStepKeys)...)
			shell := cmp.Or(step.Get("shell"), job.Get("defaults", "run", "shell"), workflow.Get("defaults", "run", "shell")).Text()
			if program, _, _ := strings.Cut(shell, " "); program != "" && program != "bash" && program != "sh" {
				w.Unknown = append(w.Unknown, "shell: "+shell)
			}
		case !strings.HasPrefix(step.Get("uses").Text(), "actions/checkout@"):
			w.Unwrapped = append(w.Unwrapped, cmp.Or(step.Get("uses").Text(), "a step without run"))
		case step.Get("with", "ref").Exists() || step.Get("with", "repository").Exists(): // a branch can move while the line waits
			w.Unwrapped = append(w.Unwrapped, "actions/checkout of another ref")
		}
	}
	return w
}
