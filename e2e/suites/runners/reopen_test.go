package runners_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

func newTeamSite(t *testing.T) *site {
	t.Helper()
	return newSiteOn(t, fixture.Start(t, teamPolicy()))
}

// No job has a connection open, as between two polls of a rollout.
func TestReopenAfter_CoversEachInterruptedJobOfTheAction(t *testing.T) {
	t.Parallel()
	s := newTeamSite(t)
	killBeforeStepEnds := func(j *job) {
		j.signal(syscall.SIGKILL)
		j.awaitExit()
		j.finishWork(0)
	}
	for name, c := range map[string]struct {
		step  string
		end   func(*job)
		waits bool
	}{
		"success":      {workUnderRun, finishWith(0), false},
		"failure":      {workUnderRun, finishWith(3), false},
		"leftover":     {workAfterLeftover, finishWith(3), false},
		"cancel":       {interruptibleWork, signalRunner(syscall.SIGINT), true},
		"step-timeout": {workUnderRun, signalRunner(syscall.SIGUSR2), true},
		"shutdown":     {interruptibleWork, signalRunner(syscall.SIGTERM), true},
		"kill":         {workUnderRun, killBeforeStepEnds, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scope := "acme/environment:" + name

			c.end(s.newJob(t).startWorker([]inputs{{"scope": scope}}, c.step).awaitLog(holding))

			require.Equal(t, c.waits, s.hasBlockedScope(t, scope))
			s.requireFree(t, scope)
		})
	}
}

// GitLab signals the script and runs no after_script. The run ends last, and its release is an ordinary one.
func TestReopenAfter_CoversTheTimeoutOfAGitLabJob(t *testing.T) {
	t.Parallel()
	s := newTeamSite(t)
	const step = `exec forgeyard run --scope "$FORGEYARD_SCOPE" -- sh -c '
		while forgeyard run --scope "$FORGEYARD_SCOPE" -- true; do sleep 0.5; done
		` + work + `'`
	j := s.newJob(t).startHiddenJob(plainShell, inputs{"scope": prod, "for": "15s"}, keys{"script": step})

	j.awaitLog(holding).signal(dropJob)

	require.True(t, s.hasBlockedScope(t, prod))
	s.requireFree(t, prod)
}

func (s *site) hasBlockedScope(t *testing.T, scope string) bool {
	t.Helper()
	_, hasBlocked := s.awaitEndedLease(t, scope).GetMarks()["blocked-scope"]
	return hasBlocked
}
