package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// The forms in which the runner starts a stage, which is the file $STAGE. Package cijob lists the sources.
const (
	withSu    = `exec su -s /bin/bash nobody -c "bash -l" <"$STAGE"`
	withoutSu = `exec perl -e 'setpgrp; exec "bash", "-l"' <"$STAGE"`
)

// The forms in which a stage runs its script.
const (
	evalInSubshell = `(trap 'exit 1' TERM; eval %s) </dev/null`
	evalInPipeline = `: | eval %s`
)

// Lines of a script. A gate is a named pipe, at which a process waits until the test opens it.
const (
	awaitGate    = `cat "$GATE"; `
	awaitCancel  = `echo ready; ` + awaitGate
	deployLine   = `"$FY" run --scope $S -- echo deployed`
	acquireFirst = `eval "$("$FY" acquire --scope $S --for 1h --lineage p)"; `
)

// gitLabRunner starts stages as GitLab's runner does.
type gitLabRunner struct {
	t       *testing.T
	sidecar *sidecartest.Sidecar
	dir     string
	program string
	eval    string
}

func newGitLabRunner(t *testing.T) *gitLabRunner {
	t.Helper()
	exectest.SkipIfShort(t)
	exectest.NeedNamespaces(t)
	for _, name := range []string{"su", "perl", "setsid", "timeout"} {
		if _, err := exec.LookPath(name); err != nil {
			require.Empty(t, os.Getenv("CI"), "this test needs %s", name)
			t.Skipf("needs %s", name)
		}
	}
	self, err := os.Executable()
	require.NoError(t, err)
	r := &gitLabRunner{t: t, sidecar: sidecartest.Start(t, slow()), dir: t.TempDir(), eval: evalInSubshell}
	r.program = exectest.CopyForAll(t, self, 0o755)
	installEnter(t, r.program)
	exectest.Open(t, r.dir, 0o755)
	exectest.Open(t, filepath.Dir(r.sidecar.Socket), 0o755)
	require.NoError(t, os.Chmod(r.sidecar.Socket, 0o666))
	require.NoError(t, syscall.Mkfifo(r.gate(), 0o644))
	return r
}

func (r *gitLabRunner) gate() string { return filepath.Join(r.dir, "gate") }

// openGate lets the process go on that waits at the gate, or will.
func (r *gitLabRunner) openGate() {
	r.t.Helper()
	code, line := startProgram(r.t, []string{"sh", "-c", `: >"$0"`, r.gate()}).end()
	require.Zero(r.t, code, "nobody has come to the gate: %s", line)
}

// gitLabStage is a stage that has begun.
type gitLabStage struct {
	*program
	outerShell int
}

// startStage runs a script through an executor. Only the script has the variables of the job.
func (r *gitLabRunner) startStage(executor, script string) gitLabStage {
	r.t.Helper()
	script = "export GITLAB_CI=true CI_SHARED_ENVIRONMENT=true CI_JOB_URL=https://gitlab.example/shop/-/jobs/1\n" + script
	stage := "echo $$\ntrap 'exit 1' TERM\nset -eo pipefail\n" + fmt.Sprintf(r.eval, show.QuoteForShell(script)) + "\nexit 0\n"
	file := filepath.Join(r.dir, "stage")
	require.NoError(r.t, os.WriteFile(file, []byte(stage), 0o644))
	env := []string{"FY=" + r.program, "FORGEYARD_SOCKET=" + r.sidecar.Socket, "S=" + prod, "OTHER=" + fleet, "GATE=" + r.gate(), "STAGE=" + file}
	p := startProgram(r.t, slices.Concat([]string{"env", "-C", "/"}, env, []string{"sh", "-c", executor}))
	outerShell, err := strconv.Atoi(p.hear(p.lines))
	require.NoError(r.t, err)
	return gitLabStage{program: p, outerShell: outerShell}
}

// cancel signals only su, and returns when that has killed the outer shell.
func (s gitLabStage) cancel() {
	s.t.Helper()
	require.Eventually(s.t, s.isSuWaiting, patience, 10*time.Millisecond)
	require.NoError(s.t, s.cmd.Process.Signal(syscall.SIGTERM))
	awaitGone(s.t, s.outerShell)
}

// isSuWaiting can be false although the script runs: su handles SIGTERM only after it has started the shell.
func (s gitLabStage) isSuWaiting() bool {
	catchesTerm := observe.CatchesSignal(s.cmd.Process.Pid, syscall.SIGTERM)
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid)) // without it, the wait fails
	return catchesTerm && strings.Contains(string(status), "State:\tS")
}

// finish returns the rest of the log, when no process has that open any more.
func (s gitLabStage) finish() []string {
	s.t.Helper()
	var lines []string
	ended := make(chan struct{})
	go func() {
		lines = s.printed()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(patience):
		require.FailNow(s.t, "the stage does not end", s.stderr())
	}
	s.end()
	return lines
}

// runCancelled cancels a script at its line "ready", and then opens the gate.
func (r *gitLabRunner) runCancelled(script string) (lines []string, said string) {
	r.t.Helper()
	stage := r.startStage(withSu, script)
	require.Equal(r.t, "ready", stage.hear(stage.lines))
	stage.cancel()
	r.openGate()
	return stage.finish(), stage.stderr()
}

func TestGitLabCancel_RefusesANewLease(t *testing.T) {
	t.Parallel()
	// Another job holds $OTHER, so a request that reaches the queue never ends.
	const request = `"$FY" run --scope $OTHER --wait 1h --mode latest -- echo deployed`
	const printCode = ` || echo $?`
	for name, c := range map[string]struct {
		script, eval string
		hasNoCode    bool
	}{
		"a run":                  {script: awaitCancel + request + printCode},
		"in a pipeline of eval":  {script: awaitCancel + request + printCode, eval: evalInPipeline},
		"after exec":             {script: awaitCancel + "exec " + request, hasNoCode: true},
		"under timeout":          {script: awaitCancel + "timeout 1h " + request + printCode},
		"with job control":       {script: "set -m; " + awaitCancel + request + printCode},
		"in a script and a pipe": {script: awaitCancel + `sh -c '` + request + printCode + `' | cat`},
		"in a trap":              {script: `trap '` + request + printCode + `' EXIT; ` + awaitCancel},
		"an acquire":             {script: awaitCancel + `"$FY" acquire --format dotenv --scope $OTHER --wait 1h --for 1h` + printCode},
		"any device":             {script: awaitCancel + `"$FY" run --any model=pixel8 --wait 1h -- echo deployed` + printCode},
		"once":                   {script: awaitCancel + `"$FY" once --operation acme/publish --subject shop --key 1 -- echo deployed` + printCode},
		"a mixed request":        {script: acquireFirst + awaitCancel + `"$FY" run --scope $S --scope $OTHER --wait 1h -- echo deployed` + printCode},
		"a further scope":        {script: acquireFirst + awaitCancel + `"$FY" run --scope $S -- ` + request + printCode},
		"an heir":                {script: acquireFirst + awaitCancel + `"$FY" run --scope $S --heir --lineage p --wait 1h -- echo deployed` + printCode},
		"after a release":        {script: acquireFirst + `"$FY" release; ` + awaitCancel + `"$FY" acquire --format dotenv --scope $S --for 1h` + printCode},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGitLabRunner(t)
			r.eval = cmp.Or(c.eval, r.eval)
			r.sidecar.Authority.Occupy(parse(t, fleet))
			lines, said := r.runCancelled(c.script)
			require.Regexp(t, "forgeyard: this job was cancelled .* after_script", said)
			if c.hasNoCode {
				require.Empty(t, lines)
			} else {
				require.Equal(t, []string{"130"}, lines)
			}
		})
	}
}

func TestGitLabCancel_IsNoticedBelowALauncherThatIgnoresQuit(t *testing.T) {
	t.Parallel()
	r := newGitLabRunner(t)
	stage := r.startStage("trap '' QUIT; "+withSu, awaitCancel+`code=$(`+deployLine+` || echo $?); echo "$code"`)
	require.Equal(t, "ready", stage.hear(stage.lines))
	stage.cancel()
	r.openGate()
	require.Equal(t, []string{"130"}, stage.finish(), stage.stderr())
}

func TestGitLabCancel_AllowsCleanupsAndBackgroundRuns(t *testing.T) {
	t.Parallel()
	// The command outlasts the delay after which a watch would send TERM.
	const command = ` -- sh -c 'sleep 1; echo cleaned'`
	const run = `"$FY" run --scope $S` + command
	for name, script := range map[string]string{
		"under the lease of acquire": acquireFirst + awaitCancel + run,
		"in a trap":                  acquireFirst + `clean() { ` + run + `; }; trap clean EXIT; ` + awaitCancel,
		"under timeout":              acquireFirst + awaitCancel + "timeout 1h " + run,
		"inside a run":               acquireFirst + awaitCancel + `"$FY" run --scope $S -- ` + run,
		"by the lineage alone":       `"$FY" acquire --scope $S --for 1h --lineage p >/dev/null; ` + awaitCancel + `"$FY" run --scope $S --lineage p` + command,
		"a repeated acquire":         acquireFirst + awaitCancel + `"$FY" acquire --scope $S --for 2h >/dev/null; echo cleaned`,
		"an effect":                  acquireFirst + awaitCancel + `"$FY" effect --provider git --operation push` + command,
		"once":                       acquireFirst + awaitCancel + `"$FY" once --operation acme/publish --subject shop --key 1` + command,
		"after &":                    awaitCancel + run + " & wait",
		"in a function after &":      `clean() { ` + run + `; :; }; ` + awaitCancel + "clean & wait",
		"after setsid":               awaitCancel + "setsid --wait " + run,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lines, said := newGitLabRunner(t).runCancelled(script)
			require.Equal(t, []string{"cleaned"}, lines, said)
		})
	}
}

func TestGitLabCancel_StopsTheScriptOfTheComponent(t *testing.T) {
	t.Parallel()
	const (
		cleanUpAtExit = `clean() { "$FY" run --scope $S -- sh -c 'sleep 1; echo cleaned'; }; trap clean EXIT; `
		nextLine      = ` || true; echo "the next line"`
		deployment    = `"$FY" run --scope $S -- sh -c 'echo ready; exec sleep 600'`
	)
	for name, c := range map[string]struct {
		script string
		isIdle bool // it waits at the gate
	}{
		"a run after the cancel":                {script: awaitCancel + deployLine, isIdle: true},
		"a run under timeout after the cancel":  {script: awaitCancel + "timeout 1h " + deployLine, isIdle: true},
		"a run during the cancel":               {script: deployment},
		"a run under timeout during the cancel": {script: "timeout 1h " + deployment},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGitLabRunner(t)
			require.NoError(t, os.Chmod(r.dir, 0o777))
			component := acquireFirst + "export FORGEYARD_CANCEL_FILE=" + filepath.Join(r.dir, "cancel") + "; "
			stage := r.startStage(withSu, component+cleanUpAtExit+c.script+nextLine)
			require.Equal(t, "ready", stage.hear(stage.lines))

			stage.cancel()

			if c.isIdle {
				r.openGate()
			}
			require.Equal(t, []string{"cleaned"}, stage.finish(), stage.stderr())
		})
	}
}

func TestGitLabCancel_AllowsTheCleanupOfAWrappedScript(t *testing.T) {
	t.Parallel()
	const wrapped = `clean() { "$FY" run --scope $OTHER -- echo cleaned; exit; }; trap clean TERM; (echo ready; exec cat "$GATE") & wait`
	stage := newGitLabRunner(t).startStage(withSu, `"$FY" run --scope $S --scope $OTHER -- sh -c `+show.QuoteForShell(wrapped))
	require.Equal(t, "ready", stage.hear(stage.lines))
	stage.cancel()
	require.Equal(t, []string{"cleaned"}, stage.finish(), stage.stderr())
}

func TestGitLabCancel_AllowsANewLeaseInAfterScript(t *testing.T) {
	t.Parallel()
	r := newGitLabRunner(t)
	r.runCancelled(awaitCancel)
	afterScript := r.startStage(withSu, deployLine)
	require.Equal(t, []string{"deployed"}, afterScript.finish(), afterScript.stderr())
}

func TestGitLabCancel_GivesTheCommandOneTerm(t *testing.T) {
	t.Parallel()
	// The command prints the pid of the process around it, and each signal. PWR has a higher number than TERM, so
	// it cannot overtake one.
	const program = `$| = 1; $SIG{TERM} = sub { print "term\n" }; $SIG{PWR} = sub { $done = 1 }; print "$ENV{WRAPPER}\n"; select(undef, undef, undef, 0.05) until $done`
	const export = `sh -c 'export WRAPPER=$$; exec "$@"' - `
	command := ` -- perl -e ` + show.QuoteForShell(program)
	run := export + `"$FY" run --scope $S`
	for name, script := range map[string]string{
		"a run":              run + command,
		"after exec":         "exec " + run + command,
		"under timeout":      "timeout 1h " + run + command,
		"after exec timeout": "exec timeout 1h " + run + command,
		"a run in another":   "timeout 1h " + run + ` -- "$FY" run --scope $OTHER` + command,
		"an effect":          acquireFirst + "timeout 1h " + export + `"$FY" effect --provider git --operation push` + command,
		"once":               "timeout 1h " + export + `"$FY" once --operation acme/publish --subject shop --key 1` + command,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stage := newGitLabRunner(t).startStage(withSu, script)
			wrapper, err := strconv.Atoi(stage.hear(stage.lines))
			require.NoError(t, err)
			stage.cancel()
			require.Equal(t, "term", stage.hear(stage.lines))
			require.NoError(t, syscall.Kill(wrapper, syscall.SIGTERM)) // as the component does
			require.NoError(t, syscall.Kill(wrapper, syscall.SIGPWR))
			require.Empty(t, stage.finish())
			require.Equal(t, 1, strings.Count(stage.stderr(), "the shell of this CI step was killed"), stage.stderr())
		})
	}
}

// withDeadLeader starts an executor in a session whose leader has died, as under a runner that was started in the
// background. The runner has the default signals, as a program in Go gives them to its children.
func withDeadLeader(executor string) string {
	const runner = `$leader = $$; exit if fork; select(undef, undef, undef, 0.01) while getppid == $leader; system "sh", "-c", @ARGV`
	return "setsid perl -e " + show.QuoteForShell(runner) + " " + show.QuoteForShell(executor)
}

func TestGitLabJob_IsHealthyUnderEachExecutor(t *testing.T) {
	t.Parallel()
	const inContainer = `GITLAB_CI=true unshare --pid --fork --mount-proc `
	for name, executor := range map[string]string{
		"shell with su":                    withSu,
		"shell without su":                 withoutSu,
		"with su, under a dead leader":     withDeadLeader(withSu),
		"without su, under a dead leader":  withDeadLeader(withoutSu),
		"ssh and instance":                 `setsid bash -l <"$STAGE"`,
		"custom, in the group of a daemon": withDeadLeader(`bash "$STAGE"`),
		"custom, left by its driver":       withDeadLeader(`exec perl -e 'exit if fork; exec "bash", $ENV{STAGE}'`),
		"gitlab-ci-local":                  withDeadLeader(`GITLAB_CI=true bash <"$STAGE"`),
		"docker":                           inContainer + `setsid bash <"$STAGE"`,
		"a leader outside the container":   inContainer + `bash <"$STAGE"`,
		"kubernetes with attach":           inContainer + `setsid sh -c 'sh -c "(bash $STAGE | tee) &" | cat'`,
		"kubernetes with exec":             inContainer + `sh -c 'setsid bash <"$STAGE"; :'`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGitLabRunner(t)
			stage := r.startStage(executor, deployLine+"; timeout 1h "+deployLine+"; exec "+deployLine)
			require.Equal(t, []string{"deployed", "deployed", "deployed"}, stage.finish(), stage.stderr())
		})
	}
}

func TestGitLabJob_IsHealthyForWhatItLeavesBehind(t *testing.T) {
	t.Parallel()
	const later = awaitGate + deployLine
	const orphan = `perl -e 'exit if fork; open GATE, $ENV{GATE}; <GATE>; exec @ARGV' `
	for name, script := range map[string]string{
		"a subshell":              `(` + later + `; :) &`,
		"a subshell with a trap":  `(trap : INT; ` + later + `; :) &`,
		"a function":              `deploy() { ` + later + `; :; }; deploy &`,
		"a script":                `sh -c '` + awaitGate + `timeout 1h ` + deployLine + `; :' &`,
		"a script under timeout":  `timeout 1h sh -c '` + later + `; :' &`,
		"a job of set -m":         `set -m; (` + later + `; :) &`,
		"a session":               `setsid --fork sh -c '` + later + `'`,
		"the run of a launcher":   orphan + deployLine,
		"a subshell of a daemon":  `setsid ` + orphan + `sh -c '(` + deployLine + `; :); :'`,
		"a daemon's start script": `setsid ` + orphan + `sh -c 'sleep 0; exec ` + deployLine + `' 2>/dev/null`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGitLabRunner(t)
			stage := r.startStage(withSu, script)
			awaitGone(t, stage.outerShell)
			r.openGate()
			require.Equal(t, []string{"deployed"}, stage.finish(), stage.stderr())
		})
	}
}

func TestGitLabJob_LeavesABackgroundRunAloneWhenItEnds(t *testing.T) {
	t.Parallel()
	// The command lets the script end, and then outlasts the delay after which a watch would send TERM.
	const run = `"$FY" run --scope $S -- sh -c 'echo started; while [ -e /proc/$0 ]; do sleep 0.1; done; sleep 1; echo finished' $$`
	for name, line := range map[string]string{
		"a run":         run,
		"under timeout": "timeout 1h " + run,
		"in a subshell": "(" + run + "; :)",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGitLabRunner(t)
			stage := r.startStage(withSu, line+" & "+awaitGate)
			require.Equal(t, "started", stage.hear(stage.lines))
			r.openGate()
			require.Equal(t, []string{"finished"}, stage.finish(), stage.stderr())
		})
	}
}
