package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// startStep starts the shell of a step. It waits for the script as for any line but its last.
func (j *steps) startStep(script string, env ...string) *program {
	j.t.Helper()
	return startProgram(j.t, slices.Concat([]string{"env"}, j.env, env, []string{"setsid", "bash", "-ec", script + "\necho next line"}))
}

func TestTheDeathOfTheStepsShellTerminatesTheCommand(t *testing.T) {
	t.Parallel()
	// The command goes on for a second, in which it would print a second signal.
	const command = `COMMAND=trap 'echo term; asked=1' TERM; echo started; until [ "$asked" ]; do sleep 0.1 || :; done; sleep 1 || :; echo cleaned`
	const run = `"$FY" run --scope $S -- sh -c "$COMMAND"`
	for name, c := range map[string]struct {
		system, script string
		wholeGroup     bool
	}{
		"GitHub":                  {system: "GITHUB_ACTIONS=true", script: run},
		"Azure":                   {system: "TF_BUILD=True", script: run},
		"GitLab with su":          {system: "GITLAB_CI=true", script: run},
		"GitLab signals all":      {system: "GITLAB_CI=true", script: run, wholeGroup: true},
		"a script in between":     {system: "GITHUB_ACTIONS=true", script: `sh -c '` + run + `; :'`},
		"timeout in between":      {system: "GITHUB_ACTIONS=true", script: `timeout 1h ` + run},
		"a run inside another":    {system: "GITHUB_ACTIONS=true", script: `"$FY" run --scope ` + fleet + ` -- ` + run},
		"once":                    {system: "GITHUB_ACTIONS=true", script: `"$FY" once --operation acme/publish --subject shop --key 1 -- sh -c "$COMMAND"`},
		"an effect after acquire": {system: "GITHUB_ACTIONS=true", script: `eval "$("$FY" acquire --scope $S --for 1h)"; "$FY" effect --provider git --operation push -- sh -c "$COMMAND"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			p := newSteps(t, s).startStep(c.script, c.system, command)
			require.Equal(t, "started", p.hear(p.lines))
			target := p.cmd.Process.Pid
			if c.wholeGroup {
				target = -target
			}
			require.NoError(t, syscall.Kill(target, syscall.SIGTERM))
			require.Equal(t, "term", p.hear(p.lines))
			p.end()
			require.Equal(t, []string{"cleaned"}, p.printed())
			if !c.wholeGroup {
				require.Equal(t, 1, strings.Count(p.stderr(), "the shell of this CI step was killed"), p.stderr())
			}
			if strings.Contains(c.script, run) {
				require.Equal(t, lease.Released, released(t, s).Why)
			}
		})
	}
}

func TestARunThatIsMeantToOutliveItsShellGoesOn(t *testing.T) {
	t.Parallel()
	const run = `"$FY" run --scope $S -- sh -c 'echo started; while grep -qs "^State:.[^Z]" /proc/$0/status; do sleep 0.1; done; sleep 2; echo finished' $$`
	for name, c := range map[string]struct{ system, script string }{
		"outside CI":        {"GITHUB_ACTIONS=", run},
		"in the background": {"GITHUB_ACTIONS=true", run + " & wait"},
		"in a session":      {"GITHUB_ACTIONS=true", "setsid --wait " + run},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newSteps(t, sidecartest.Start(t, slow())).startStep(c.script, c.system)
			require.Equal(t, "started", p.hear(p.lines))
			require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
			require.Equal(t, "finished", p.hear(p.lines))
			p.end()
		})
	}
}

func TestTheDeathOfTheStepsShellEndsAWait(t *testing.T) {
	t.Parallel()
	for _, line := range []string{`"$FY" run --scope $S --wait 1h -- true`, `eval "$("$FY" acquire --scope $S --wait 1h --for 1h)"`} {
		s := sidecartest.Start(t, slow())
		s.Authority.Occupy(parse(t, prod))
		p := newSteps(t, s).startStep(line, "GITHUB_ACTIONS=true")
		require.Contains(t, p.hear(p.errs), "waiting up to 1h")
		require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
		p.end()
		require.Contains(t, p.stderr(), "interrupted while waiting")
	}
}

func TestAJobWithATerminalGetsPlainLines(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	for _, system := range []string{"GITHUB_ACTIONS=true", "BUILDKITE=true", "CI=true"} {
		s := sidecartest.Start(t, slow())
		s.Authority.Occupy(parse(t, prod))
		o := startOnTerminal(t, "env", "TERM=xterm", "CI=", system, self, "run", "--socket", s.Socket, "--scope", prod, "--wait", "2h", "--", "true")
		require.Contains(t, o.see("next in the queue"), "waiting up to 2h", "%s: a terminal has the position in a status line", system)
	}
}

// startRunner starts a process that only waits, and returns its id and a function that kills it.
func startRunner(t *testing.T) (pid int, kill func()) {
	t.Helper()
	exectest.SkipIfShort(t)
	runner := exec.CommandContext(t.Context(), "sleep", "1h")
	require.NoError(t, runner.Start())
	kill = func() {
		_ = runner.Process.Kill() // it may have been killed
		_ = runner.Wait()
	}
	t.Cleanup(kill)
	return runner.Process.Pid, kill
}

func TestALeaseOfAcquireEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(s *sidecartest.Sidecar, j *steps, kill func()){
		"at once":           func(_ *sidecartest.Sidecar, _ *steps, kill func()) { kill() },
		"after a repeat":    func(_ *sidecartest.Sidecar, j *steps, kill func()) { j.acquire("--scope $S --for 2h"); kill() },
		"after a restart":   func(s *sidecartest.Sidecar, _ *steps, kill func()) { s.Stop(); s.Run(); kill() },
		"without a sidecar": func(s *sidecartest.Sidecar, _ *steps, kill func()) { s.Stop(); kill(); s.Run() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			j := newSteps(t, s)
			pid, kill := startRunner(t)
			j.acquire(fmt.Sprintf("--scope $S --for 1h --pid %d", pid))
			j.step(0, `"$FY" run --scope $S -- true`)
			require.Empty(t, s.Authority.Releases())
			end(s, j, kill)
			require.Equal(t, lease.CallerGone, released(t, s).Why)
		})
	}
}

func TestARepeatWithAProcessExtendsTheLeaseWhileThatRuns(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	first, killFirst := startRunner(t)
	second, killSecond := startRunner(t)
	j.acquire(fmt.Sprintf("--scope $S --for 1h --pid %d", first))
	j.acquire(fmt.Sprintf("--scope $S --for 1h --pid %d", second))
	killFirst()
	j.step(0, `"$FY" run --scope $S -- true`)
	require.Empty(t, s.Authority.Releases())
	killSecond()
	require.Equal(t, lease.CallerGone, released(t, s).Why)
}

func TestAcquireNeedsItsProcessUntilTheGrant(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	j := newSteps(t, s)
	pid, kill := startRunner(t)
	line := fmt.Sprintf(`"$FY" acquire --scope $S --for 1h --wait 1h --pid %d`, pid)
	p := j.startStep(line)
	require.Contains(t, p.hear(p.errs), "waiting up to 1h")
	kill()
	code, _ := p.end()
	require.Equal(t, cli.ExitInterrupted, code)
	_, said := j.step(cli.ExitUsage, line)
	require.Contains(t, said, "must be a process that runs")
	for _, value := range []string{"0", "-1", "''", "4294967297"} {
		_, said = j.step(cli.ExitUsage, `"$FY" acquire --scope $S --for 1h --pid `+value)
		require.Contains(t, said, "--pid")
	}
}
