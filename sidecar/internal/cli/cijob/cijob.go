package cijob

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// IsJob reports whether p runs in a CI job. Some runners give a job a terminal, but its output is a log.
func IsJob(p cli.Process) bool {
	isTrue := func(name string) bool { return strings.EqualFold(p.Env(name, ""), "true") }
	return slices.ContainsFunc([]string{"CI", "GITHUB_ACTIONS", "GITLAB_CI", "TF_BUILD", "BUILDKITE"}, isTrue) || IsJenkins(p)
}

// IsJenkins reports whether p runs in a build of Jenkins.
func IsJenkins(p cli.Process) bool { return p.Env("JENKINS_URL", "") != "" }

// gitLabVariable is exported by the script of a job. The shells that a shell executor starts do not have it.
const gitLabVariable = "GITLAB_CI"

// IsGitLab reports whether p runs in a job of GitLab.
func IsGitLab(p cli.Process) bool { return p.Env(gitLabVariable, "") == "true" }

// wholeJobVariable is set by the GitLab component, for its run alone. It is no flag, because a copy of the component
// also meets programs that do not know it.
const wholeJobVariable = cli.OwnPrefix + "WHOLE_JOB"

// IsWholeJob reports whether p is the run of the GitLab component. That ends with its runner, and fails if its
// release fails.
func IsWholeJob(p cli.Process) bool { return p.Env(wholeJobVariable, "") == "true" }
