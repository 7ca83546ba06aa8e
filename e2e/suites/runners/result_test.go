package runners_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// requireResult checks the result of the only ended lease of a scope.
func (s *site) requireResult(t *testing.T, scope, want string) {
	t.Helper()
	code, out := s.RunAsOperator("leases", "--ended", "--scope", scope)
	require.Zero(t, code, out)
	require.Regexp(t, " "+want+`( \(exit \d+\))? +\S+ +0 +0 +-\n`, out, "result, wait, sent and rejected writes")
}

func TestJob_RecordsItsStatusAsTheResult(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for runner, start := range map[string]func(j *job, with inputs) *job{
		"act":        func(j *job, with inputs) *job { return j.startAct(with) },
		"github":     func(j *job, with inputs) *job { return j.startWorker([]inputs{with}, work) },
		"gitlab":     func(j *job, with inputs) *job { return j.startGitLab(with) },
		"hidden-job": func(j *job, with inputs) *job { return j.startHiddenJobLocally(with, nil) },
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
