package runners_test

import (
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireResult checks the result of the only ended lease of a scope.
func (s *site) requireResult(t *testing.T, scope, want string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(s.bin, "forgeyard"), "leases", "--ended", "--scope", scope)
	cmd.Env = []string{"FORGEYARD_CONFIG=" + s.authority.OperatorConfig}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Regexp(t, " "+want+` +\S+ +0 +0\n`, string(out), "result, wait, sent and rejected writes")
}

func TestJob_RecordsItsStatusAsTheResult(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for runner, start := range map[string]func(j *job, with inputs) *job{
		"act":    func(j *job, with inputs) *job { return j.startAct(with) },
		"github": func(j *job, with inputs) *job { return j.startWorker([]inputs{with}, work) },
		"gitlab": func(j *job, with inputs) *job { return j.startGitLab(with, nil) },
	} {
		for result, code := range map[string]int{"succeeded": 0, "failed": 3} {
			t.Run(runner+"/"+result, func(t *testing.T) {
				t.Parallel()
				scope := "acme/environment:" + runner + "-" + result
				j := start(s.newJob(t), inputs{"scope": scope}).awaitLog(holding)
				j.finishWork(code)
				j.awaitExit()
				s.requireResult(t, scope, result)
			})
		}
	}
}

func TestAction_RecordsNoResultAfterACancel(t *testing.T) {
	t.Parallel()
	const scope = "acme/environment:prod"
	s := newSite(t)
	j := s.newJob(t).startWorker([]inputs{{"scope": scope}}, work).awaitLog(holding)
	j.signal(syscall.SIGINT)
	j.awaitExit()
	s.requireResult(t, scope, "unknown")
}

func TestGitLabComponent_RecordsTheResultForEachJobStatus(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	before, after := readComponent(t)
	for status, result := range map[string]string{"success": "succeeded", "failed": "failed", "canceled": "unknown"} {
		scope := "acme/environment:" + status
		variables := []string{"CI_PROJECT_ID=8", "CI_JOB_ID=" + status, "FORGEYARD_JOB_SCOPE=" + scope, "FORGEYARD_JOB_WAIT=1h"}
		first, last := s.newJob(t), s.newJob(t)
		first.env = append(first.env, variables...)
		last.env = append(last.env, variables...)
		last.env = append(last.env, "CI_JOB_STATUS="+status)
		require.True(t, first.start("sh", "-ec", before).awaitExit())
		require.True(t, last.start("sh", "-ec", after).awaitExit())
		s.requireResult(t, scope, result)
	}
}
