package scale_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/standin"
)

// printNetwork is a step that shows whether it is fenced.
const printNetwork = "readlink /proc/self/ns/net"

var printedNetwork = regexp.MustCompile(`(?m)^net:\[\d+\]$`)

// timeCIJob runs a job whose n steps are printNetwork. It returns the log of the job.
func (r runner) timeCIJob(n int, isFenced bool, program string, args ...string) (log string, took time.Duration) {
	cmd := exec.CommandContext(r.b.Context(), program, args...)
	cmd.Dir = r.Dir
	cmd.Env = []string{"PATH=" + r.Bin + ":/usr/bin:/bin", "HOME=" + r.Dir, "TMPDIR=" + r.Dir, "FORGEYARD_SOCKET=" + r.sidecar.Socket}
	began := time.Now()
	code, log := fixture.Run(cmd)
	took = time.Since(began)
	require.Zero(r.b, code, log)

	ofMachine, err := os.Readlink("/proc/self/ns/net")
	require.NoError(r.b, err)
	networks := printedNetwork.FindAllString(log, -1)
	require.Len(r.b, networks, n, log)
	for _, network := range networks {
		require.Equal(r.b, isFenced, network != ofMachine, log)
	}
	return log, took
}

// BenchmarkWayJobAction times whole jobs under the stand-in for GitHub's runner.
func BenchmarkWayJobAction(b *testing.B) {
	node := fixture.FindProgram(b, "node")
	action, err := filepath.Abs("../../../deploy/github-action")
	require.NoError(b, err)
	r := startRunner(b)
	runsSteps := func(uses ...standin.Inputs) work {
		worker := standin.WorkerArgs(b, action, uses)
		return func(n int) time.Duration {
			steps := slices.Repeat([]string{printNetwork}, n)
			_, took := r.timeCIJob(n, len(uses) > 0, node, slices.Concat(worker, steps)...)
			return took
		}
	}
	compare(b, comparison{
		name:         "Action: a job with n steps",
		sizes:        tenfold(5),
		work:         runsSteps(standin.Inputs{"scope": "acme/environment:prod"}),
		baselineName: withoutUs,
		baseline:     runsSteps(),
	})
}

// BenchmarkWayJobComponent times whole jobs under the stand-in for GitLab's runner, with the shell executor.
func BenchmarkWayJobComponent(b *testing.B) {
	r := startRunner(b)
	gitLab, err := standin.BuildGitLabRunner(r.Dir)
	require.NoError(b, err)
	require.NoError(b, os.CopyFS(filepath.Join(r.Dir, "templates"), os.DirFS("../../../deploy/gitlab/templates")))
	type keys = map[string]any
	runsLines := func(isFenced bool) work {
		return func(n int) time.Duration {
			script := slices.Repeat([]string{printNetwork}, n)
			pipeline := keys{"deploy": keys{"script": script}}
			if isFenced {
				inputs := keys{"name": "deploy", "scope": "acme/environment:prod", "script": script}
				pipeline = keys{"include": []keys{{"local": "templates/job.yml", "inputs": inputs}}}
			}
			text, err := yaml.Marshal(pipeline)
			require.NoError(b, err)
			require.NoError(b, os.WriteFile(filepath.Join(r.Dir, ".gitlab-ci.yml"), text, 0o600))
			log, took := r.timeCIJob(n, isFenced, gitLab, "-once")
			require.Contains(b, log, "the job has ended: success")
			return took
		}
	}
	compare(b, comparison{
		name:         "component: a job with n lines",
		sizes:        tenfold(5),
		work:         runsLines(true),
		baselineName: withoutUs,
		baseline:     runsLines(false),
	})
}
