//go:build linux

package cijob

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// IsJob reports whether p runs in a CI job. Some runners give a job a terminal, but its output is a log.
func IsJob(p cli.Process) bool {
	isTrue := func(name string) bool { return strings.EqualFold(p.Env(name, ""), "true") }
	return slices.ContainsFunc([]string{"CI", "GITHUB_ACTIONS", "GITLAB_CI", "TF_BUILD", "BUILDKITE"}, isTrue) || IsJenkins(p)
}

// IsJenkins reports whether p runs in a build of Jenkins.
func IsJenkins(p cli.Process) bool { return p.Env("JENKINS_URL", "") != "" }

// IsGitLabContainer reports whether p may run under the Docker executor of GitLab. No variable names the executor,
// but the shell and ssh executors set CI_SHARED_ENVIRONMENT.
func IsGitLabContainer(p cli.Process) bool {
	return isGitLab(p) && p.Env("CI_SHARED_ENVIRONMENT", "") != "true"
}

// stepMembership returns a predicate for the processes of the step that self runs in. It is nil outside a
// job, and where the runner signals each process itself, as those of Buildkite and Jenkins do.
func stepMembership(p cli.Process, self observe.Stat) func(observe.Stat) bool {
	for _, name := range []string{"GITHUB_ACTIONS", "TF_BUILD"} {
		if strings.EqualFold(p.Env(name, ""), "true") { // a step shares the process group of the runner, which lacks the variable
			return func(other observe.Stat) bool { return other.Session == self.Session && hasVariable(other.PID, name) }
		}
	}
	if isGitLab(p) { // the script sets its variables itself, and has a process group of its own
		return func(other observe.Stat) bool { return other.Group == self.Group }
	}
	return nil
}
