package runners_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// refused is the exit code of a run whose ordinal is too low.
const refused = 117

// holders start a job that holds its scopes by the action, the component, or the hidden job of 0.9.
var holders = map[string]func(*job, inputs) *job{
	"action":     func(j *job, with inputs) *job { return j.startAct(with) },
	"component":  func(j *job, with inputs) *job { return j.startGitLab(with) },
	"hidden-job": func(j *job, with inputs) *job { return j.startHiddenJobLocally(with, nil) },
}

// recordSuccess runs a build that succeeds. It may run again until a higher ordinal has succeeded, so its
// refusal shows such a success.
func (s *site) recordSuccess(t *testing.T, scope, ordinal string) {
	t.Helper()
	s.runForgeyard(t, s.other, 0, "run", "--scope", scope, "--wait", "1m", "--ordinal", ordinal, "--", "true")
}

func TestOrdinal_RefusesTheLastGoodBuildOnlyAfterASuccess(t *testing.T) {
	t.Parallel()
	for name, start := range holders {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSiteWithFreeCancels(t)
			startBuild := func(ordinal string) *job { return start(s.newJob(t), inputs{"scope": prod, "ordinal": ordinal}) }

			s.recordSuccess(t, prod, "41")
			startBuild("42").awaitLog(holding).signal(syscall.SIGINT)
			startBuild("43").awaitLog(holding).finishWork(3)
			s.runForgeyard(t, s.other, refused, "run", "--scope", prod, "--wait", "1m", "--ordinal", "42", "--", "true")
			s.recordSuccess(t, prod, "41")
			newer := startBuild("44").awaitLog(holding)
			newer.finishWork(0)
			require.True(t, newer.awaitExit())

			older := startBuild("41")
			older.finishWork(0)
			require.False(t, older.awaitExit())
			require.Regexp(t, "ordinal 41.* 44", older.readLog())
			require.NotContains(t, older.readLog(), holding)
		})
	}
}

func TestOrdinal_OfALaterUseOfTheActionIsRecorded(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.recordSuccess(t, prod, "41")
	uses := []inputs{{"scope": "acme/environment:shared"}, {"scope": prod, "ordinal": "42"}}
	require.True(t, s.newJob(t).startWorker(uses).awaitExit())
	s.runForgeyard(t, s.other, refused, "run", "--scope", prod, "--ordinal", "41", "--", "true")
}

func TestOrdinal_OfAStepIsRecordedAlthoughTheJobFails(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.recordSuccess(t, prod, "41")
	uses := []inputs{{"scope": prod, "ordinal": "42"}}
	require.False(t, s.newJob(t).startWorker(uses, "forgeyard run --scope "+prod+" --ordinal 42 -- true", "false").awaitExit())
	s.runForgeyard(t, s.other, refused, "run", "--scope", prod, "--ordinal", "41", "--", "true")
}

func TestAction_RejectsAnInvalidModeOrOrdinal(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for message, with := range map[string]inputs{
		"must be a whole number": {"scope": prod, "ordinal": "v42"},
		`"newest"`:               {"scope": prod, "mode": "newest"},
		"need scope or any":      {"sidecar-config": "sidecar.yaml", "ordinal": "42"},
	} {
		j := s.newJob(t).startWorker([]inputs{with})
		require.False(t, j.awaitExit())
		require.Contains(t, j.readLog(), message)
	}
}

func TestModeLatest_RunsOnlyTheNewestWaitingJob(t *testing.T) {
	t.Parallel()
	for name, start := range holders {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			startBuild := func(ordinal string) *job {
				j := s.newJob(t)
				j.env = append(j.env, "GCL_VARIABLE_CI_JOB_ID="+ordinal)
				return start(j, inputs{"scope": prod, "mode": "latest", "ordinal": ordinal})
			}
			running := startBuild("41").awaitLog(holding)
			replaced := startBuild("42").awaitLog("waiting up to 1h")

			newest := startBuild("43")

			require.False(t, replaced.awaitExit())
			require.Contains(t, replaced.readLog(), "superseded")
			for _, j := range []*job{running, newest} {
				j.finishWork(0)
				require.True(t, j.awaitExit())
			}
		})
	}
}
