package runners_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func TestAScopeIsHeldUntilItsJobEnds(t *testing.T) {
	t.Parallel()
	s := newSiteWithFreeCancels(t)
	runners := map[string]func(j *job, scope string) *job{
		"act":        func(j *job, scope string) *job { return j.startAct(inputs{"scope": scope}) },
		"github":     func(j *job, scope string) *job { return j.startWorker([]inputs{{"scope": scope}}, work) },
		"gitlab":     func(j *job, scope string) *job { return j.startGitLab(inputs{"scope": scope}) },
		"hidden-job": func(j *job, scope string) *job { return j.startHiddenJobLocally(inputs{"scope": scope}, nil) },
	}
	ends := map[string]func(*job){
		"success": func(j *job) { j.finishWork(0) },
		"failure": func(j *job) { j.finishWork(3) },
		"cancel":  func(j *job) { j.signal(syscall.SIGINT) },
		"kill":    func(j *job) { j.signal(syscall.SIGKILL) },
	}
	for runner, start := range runners {
		for name, end := range ends {
			t.Run(runner+"/"+name, func(t *testing.T) {
				t.Parallel()
				scope := fmt.Sprintf("acme/environment:%s-%s", runner, name)
				j := start(s.newJob(t), scope).awaitLog(holding)
				s.requireHeld(t, scope)
				end(j)
				succeeded := j.awaitExit()
				if name != "cancel" { // not every runner counts a cancel as a failure
					require.Equal(t, name == "success", succeeded)
				}
				s.requireFree(t, scope)
				skipsAfterScript := runner == "hidden-job" && name == "cancel" // only under gitlab-ci-local
				releasesInOwnStep := runner != "gitlab" && name != "kill" && !skipsAfterScript
				if releasesInOwnStep {
					require.Contains(t, j.readLog(), scope+" is released")
				}
			})
		}
		t.Run(runner+"/cancel-while-waiting", func(t *testing.T) {
			t.Parallel()
			scope := fmt.Sprintf("acme/environment:%s-waits", runner)
			holder := s.newJob(t).startWorker([]inputs{{"scope": scope}}, work).awaitLog(holding) // on the same sidecar, and of the same run
			waiter := start(s.newJob(t), scope).awaitLog("waiting up to 1h")
			waiter.signal(syscall.SIGINT)
			waiter.awaitExit()
			s.requireHeld(t, scope)
			holder.finishWork(0)
			require.True(t, holder.awaitExit(), "its release fails if the lease has ended before")
			s.requireFree(t, scope)
			require.NotContains(t, waiter.readLog(), holding)
		})
	}
}

func TestACancelOnGitHubLetsTheCommandCleanUp(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for name, c := range map[string]struct {
		prefix string
		action bool
	}{"exec": {prefix: "exec "}, "plain": {}, "action": {action: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scope := "acme/environment:" + name
			var uses []inputs
			if c.action {
				uses = append(uses, inputs{"scope": scope})
			}
			line := fmt.Sprintf(`%sforgeyard run --scope %s -- sh -c 'trap "echo cleaned up; exit 143" INT TERM; %s'`, c.prefix, scope, work)
			j := s.newJob(t).startWorker(uses, line).awaitLog(holding)
			j.signal(syscall.SIGINT)
			require.False(t, j.awaitExit())
			require.Contains(t, j.readLog(), "cleaned up")
			s.requireInterrupted(t, scope)
		})
	}
}

func TestOneJobUsesTheActionSeveralTimes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	scopes := []string{"acme/environment:a", "acme/environment:b", "acme/environment:c"}
	uses := []inputs{{"scope": scopes[0] + "\n" + scopes[1] + "\n"}, {"scope": scopes[2]}, {"scope": scopes[0]}}
	j := s.newJob(t).startWorker(uses, "forgeyard run --scope "+strings.Join(scopes, " --scope ")+" -- true", work).awaitLog(holding)
	for _, scope := range scopes {
		s.requireHeld(t, scope)
	}
	j.finishWork(0)
	require.True(t, j.awaitExit())
	for _, scope := range scopes {
		s.requireFree(t, scope)
	}
}

func TestAJobHoldsAnyFreeDevicesUntilItEnds(t *testing.T) {
	t.Parallel()
	with := inputs{"any": "model=Pixel 8\nmodel=Pixel 8\n"}
	for name, start := range map[string]func(*job) *job{
		"action":     func(j *job) *job { return j.startWorker([]inputs{with}, work) },
		"component":  func(j *job) *job { return j.startGitLab(with) },
		"hidden-job": func(j *job) *job { return j.startHiddenJobLocally(with, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newLab(t)
			j := start(s.newJob(t)).awaitLog(holding)
			s.requireHeld(t, "acme/device:rack-1")
			s.requireHeld(t, "acme/device:rack-2")
			j.finishWork(0)
			require.True(t, j.awaitExit())
			s.requireFree(t, "acme/device:rack-1")
			s.requireFree(t, "acme/device:rack-2")
		})
	}
}

func TestThePostStepFailsAfterALostLease(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	j := s.newJob(t).startWorker([]inputs{{"scope": prod}}, "trap 'exit 0' TERM; "+work).awaitLog(holding)
	s.MustRun("force-release", prod, "--epoch", s.readEpoch(t, prod), "--reason", "test")
	require.False(t, j.awaitExit())
	require.Contains(t, j.readLog(), "had ended before")
}

func TestHiddenJob_KeepsTheScriptsOfItsJob(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	keys := map[string]any{"variables": map[string]string{"TARGET": "eu"}}
	for key, text := range map[string]string{
		"before_script": `[!reference [.lease, before_script], 'forgeyard run --scope acme/environment:eu -- true']`,
		"after_script":  `['forgeyard sidecar status | sed "s/^/after: /"', !reference [.lease, after_script]]`,
	} {
		var document yaml.Node
		require.NoError(t, yaml.Unmarshal([]byte(text), &document))
		keys[key] = document.Content[0]
	}
	j := s.newJob(t).startHiddenJobLocally(inputs{"scope": "acme/environment:$TARGET acme/environment:shared"}, keys).awaitLog(holding)
	s.requireHeld(t, "acme/environment:shared")
	j.finishWork(0)
	require.True(t, j.awaitExit())
	require.Regexp(t, `(?s)after: [^\n]*acme/environment:eu.*acme/environment:eu is released`, j.readLog())
	s.requireFree(t, "acme/environment:shared")
}

func TestAGitLabJobWithoutItsScopeDoesNotRun(t *testing.T) {
	t.Parallel()
	j := newSite(t).newJob(t).startGitLab(inputs{"scope": "prod"})
	require.False(t, j.awaitExit())
	require.Contains(t, j.readLog(), `"prod"`)
	require.NotContains(t, j.readLog(), "> holds with epoch")
}

func TestHiddenJob_EndsItsLeaseWithTheTimeoutOfItsJob(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	started := time.Now().Add(-90 * time.Minute).Format(time.RFC3339)
	own := keys{"variables": keys{"CI_JOB_STARTED_AT": started}, "script": "true"}
	for name, c := range map[string]struct{ timeout, input, lasts string }{
		"default": {"2h", "", `(2\d|30)m`},
		"input":   {"2h", "3h", "3h"},
		"long":    {"48h", "", "(24h|1d)"},
	} {
		t.Run(name, func(t *testing.T) {
			with := inputs{"scope": "acme/environment:" + name, "for": c.input}
			j := s.newJob(t).startHiddenJob(plainShell.with("-timeout="+c.timeout), with, own)
			require.Equal(t, "success", j.awaitStatus())
			require.Regexp(t, "for at most "+c.lasts, j.readLog())
		})
	}
}
