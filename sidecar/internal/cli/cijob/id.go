//go:build linux

package cijob

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// idSource names the variables that tell the jobs of one CI system apart. client.OriginOfJob lists the
// pages that describe them.
type idSource struct {
	system    string
	detectBy  string // a variable that this system sets in each job
	variables []string
}

func idSources() []idSource {
	return []idSource{
		// The jobs of a matrix have one GITHUB_JOB, and a runner has one job at a time.
		{"github", "GITHUB_ACTIONS", []string{"GITHUB_RUN_ID", "GITHUB_RUN_ATTEMPT", "GITHUB_JOB", "RUNNER_NAME"}},
		{"gitlab", "GITLAB_CI", []string{"CI_JOB_URL", "CI_JOB_ID"}},
		{"azure", "TF_BUILD", []string{"BUILD_BUILDID", "SYSTEM_JOBID"}},
		{"buildkite", "BUILDKITE", []string{"BUILDKITE_JOB_ID"}},
		{"jenkins", "JENKINS_URL", []string{"BUILD_URL"}},
	}
}

// ID returns an id that all steps of one CI job have, or "" outside a known CI system.
func ID(p cli.Process) string {
	for _, source := range idSources() {
		var values []string
		for _, name := range source.variables {
			values = append(values, p.Env(name, ""))
		}
		isThisSystem := p.Env(source.detectBy, "") != ""
		if isThisSystem && strings.Join(values, "") != "" {
			sum := sha256.Sum256([]byte(strings.Join(values, "\x00")))
			return fmt.Sprintf("%s-%x", source.system, sum[:6])
		}
	}
	return ""
}
