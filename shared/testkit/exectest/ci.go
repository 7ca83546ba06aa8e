package exectest

import "os"

// LeaveCI removes the variables by which a program recognises a CI system. Otherwise the programs of a
// test would print the link of the job that runs the tests, and marks for its log.
func LeaveCI() {
	for _, name := range []string{"GITHUB_ACTIONS", "GITLAB_CI", "BUILDKITE", "BUILDKITE_AGENT_JOB_API_SOCKET", "JENKINS_URL", "TF_BUILD"} {
		_ = os.Unsetenv(name) // it cannot fail on Unix
	}
}
