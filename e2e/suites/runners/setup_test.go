package runners_test

import (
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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/e2e/internal/standin"
)

const (
	root         = "../../../"
	waitTimeout  = 2 * time.Minute
	pollInterval = 50 * time.Millisecond
	// busy is the exit code of a run whose scope another one holds.
	busy = 113
	// blocked is the exit code of a run whose scope needs a check.
	blocked = 118
	// work is the script of a job. It runs until the test gives it an exit code.
	work = `echo "holds with epoch $FORGEYARD_EPOCH"; while [ ! -s "$CODE" ] && [ -d "${CODE%/*}" ]; do sleep 0.1; done; exit "$(cat "$CODE")"`
	// holding is printed by work, and is not in the scripts that a runner echoes.
	holding = "holds with epoch 1"
	// waiting is printed by a job that has joined the queue.
	waiting = "waiting up to"
)

// site is an authority, the sidecar of the runner, and that of another machine.
type site struct {
	*fixture.Stack
	runner, other *cluster.Sidecar
}

func newSite(t *testing.T) *site {
	t.Helper()
	stack := fixture.New(t)
	stack.StartDevAuthority("")
	return newSiteOn(t, stack)
}

// newSiteWithFreeCancels has a policy under which only an unknown outcome blocks an environment.
func newSiteWithFreeCancels(t *testing.T) *site {
	t.Helper()
	return newSiteOn(t, fixture.Start(t, freeCancelsPolicy()))
}

func freeCancelsPolicy() cluster.Serving {
	policy := map[string]any{"rules": []any{map[string]string{"match": "acme/environment:*", "reopen_covers": "connections"}}}
	return cluster.Serving{More: map[string]any{"policy": policy}}
}

// newLab has the devices rack-1 and rack-2. Their model has a space.
func newLab(t *testing.T) *site {
	t.Helper()
	var devices []map[string]any
	for _, name := range []string{"rack-1", "rack-2"} {
		devices = append(devices, map[string]any{"scope": "acme/device:" + name, "labels": map[string]string{"model": "Pixel 8"}})
	}
	free := map[string]any{"rules": []any{map[string]string{"match": "acme/device:*", "on_unclean_end": "free"}}}
	return newSiteOn(t, fixture.Start(t, cluster.Serving{More: map[string]any{"devices": devices, "policy": free}}))
}

// newSiteOn adds the sidecars to a stack whose authority runs.
func newSiteOn(t *testing.T, stack *fixture.Stack) *site {
	t.Helper()
	s := &site{Stack: stack}
	s.Env = []string{"PATH=" + os.Getenv("PATH")}
	s.runner = s.startNode(t, cluster.SidecarConfig{Node: "runner"})
	s.other = s.startNode(t, cluster.SidecarConfig{Node: "other"})
	return s
}

// startNode starts a sidecar that is stopped cleanly at the end of the test.
func (s *site) startNode(t *testing.T, c cluster.SidecarConfig) *cluster.Sidecar {
	t.Helper()
	c.Session = longSession
	sidecar := s.StartSidecar(c)
	t.Cleanup(func() { _ = sidecar.Stop() })
	return sidecar
}

var longSession = cluster.Session{TTL: time.Minute, Interval: 10 * time.Second, UncertainAfter: 30 * time.Second, KillGrace: 10 * time.Second, Margin: 13 * time.Second}

// runForgeyard runs the command at a sidecar, and demands an exit code.
func (s *site) runForgeyard(t *testing.T, at *cluster.Sidecar, want int, args ...string) {
	t.Helper()
	code, out := s.RunAsJob(at, args...)
	require.Equal(t, want, code, "%v: %s", args, out)
}

func (s *site) requireHeld(t *testing.T, scope string) {
	t.Helper()
	s.runForgeyard(t, s.other, busy, "run", "--scope", scope, "--", "true")
}

// requireFree waits for less than the TTL of a session, so only a release passes.
func (s *site) requireFree(t *testing.T, scope string) {
	t.Helper()
	s.runForgeyard(t, s.other, 0, "run", "--scope", scope, "--wait", "45s", "--", "true")
}

// requireInterrupted is requireFree for a job that did not end by itself, and has left no unknown outcome.
func (s *site) requireInterrupted(t *testing.T, scope string) {
	t.Helper()
	code, out := s.RunAsJob(s.other, "run", "--scope", scope, "--wait", "45s", "--", "true")
	require.Equal(t, blocked, code, out)
	require.Contains(t, out, "remote work that it has started may still be running")
}

// job is a runner with one job, in a folder of its own.
type job struct {
	t    *testing.T
	dir  string
	env  []string
	cmd  *exec.Cmd
	gone chan struct{}

	// deployDir has the Action that the stand-in runs.
	deployDir string
	// workerFlags are for the stand-in for GitHub's runner.
	workerFlags []string
	// launcher is a command line that starts the runner, such as one that changes its user.
	launcher []string
}

// newJob gives the job none of the credentials and proxies of this machine.
func (s *site) newJob(t *testing.T) *job {
	t.Helper()
	j := &job{t: t, dir: shortdir.New(t), gone: make(chan struct{}), deployDir: absolutePath(t, "deploy")}
	for _, folder := range []string{"repo", "tmp"} {
		require.NoError(t, os.Mkdir(j.path(folder), 0o700))
	}
	j.env = []string{
		"PATH=" + strings.Join([]string{s.Bin, absolutePath(t, "bin/runners/bin"), os.Getenv("PATH")}, ":"), "HOME=" + j.dir, "TMPDIR=" + j.path("tmp"),
		"FORGEYARD_SOCKET=" + s.runner.Socket, "CODE=" + j.path("code"), "NO_COLOR=1", "ACT_DISABLE_VERSION_CHECK=1",
	}
	return j
}

func absolutePath(t *testing.T, inRepository string) string {
	t.Helper()
	path, err := filepath.Abs(root + inRepository)
	require.NoError(t, err)
	return path
}

// findProgram skips the test without the program, unless CI=true.
func findProgram(t *testing.T, name string) string {
	t.Helper()
	for _, candidate := range []string{absolutePath(t, "bin/runners/bin/"+name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	missing := name + " is missing: `make deps` installs it"
	require.NotEqual(t, "true", os.Getenv("CI"), missing)
	t.Skip(missing)
	return ""
}

func (j *job) path(name string) string { return filepath.Join(j.dir, name) }

func (j *job) writeYAML(name string, v any) {
	j.t.Helper()
	text, err := yaml.Marshal(v)
	require.NoError(j.t, err)
	j.writeFile(name, string(text))
}

// writeFile creates an executable file of the job, and its folder.
func (j *job) writeFile(name, text string) {
	j.t.Helper()
	require.NoError(j.t, os.MkdirAll(filepath.Dir(j.path(name)), 0o700))
	require.NoError(j.t, os.WriteFile(j.path(name), []byte(text), 0o700))
}

// createRepository creates the repository of the job, with its files and with folders of deploy/.
func (j *job) createRepository(folders ...string) {
	j.t.Helper()
	for _, folder := range folders {
		require.NoError(j.t, os.CopyFS(j.path("repo/"+folder), os.DirFS(root+"deploy/"+folder)))
	}
	cmd := exec.Command("sh", "-ec", "git init -q -b main; git add .; git -c user.name=test -c user.email=test@example.com commit -qm job")
	cmd.Dir, cmd.Env = j.path("repo"), j.env
	out, err := cmd.CombinedOutput()
	require.NoError(j.t, err, string(out))
}

func (j *job) start(program string, args ...string) *job {
	j.t.Helper()
	log, err := os.Create(j.path("log"))
	require.NoError(j.t, err)
	defer log.Close()
	line := slices.Concat(j.launcher, []string{program}, args)
	j.cmd = exec.Command(line[0], line[1:]...)
	j.cmd.Dir = j.path("repo")
	j.cmd.Env = j.env
	j.cmd.Stdout = log
	j.cmd.Stderr = log
	j.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	require.NoError(j.t, j.cmd.Start())
	go func() {
		defer close(j.gone)
		_ = j.cmd.Wait() // awaitExit has its code
	}()
	j.t.Cleanup(func() {
		j.finishWork(0)
		_ = j.cmd.Process.Kill() // most have ended
		<-j.gone
		if j.t.Failed() {
			j.t.Log(j.readLog())
		}
		j.awaitNoProcesses()
	})
	return j
}

func (j *job) awaitNoProcesses() {
	j.t.Helper()
	require.EventuallyWithT(j.t, func(t *assert.CollectT) { assert.Empty(t, j.listProcesses()) }, waitTimeout, pollInterval)
}

// prependPath makes the job prefer the programs in one of its folders.
func (j *job) prependPath(folder string) {
	j.env[0] = strings.Replace(j.env[0], "PATH=", "PATH="+j.path(folder)+":", 1)
}

// listProcesses returns the command lines of all that the job has started, by their ids. Steps and sidecars
// outlive a killed runner for a moment, and write to the folder that the cleanup removes.
func (j *job) listProcesses() map[int]string {
	commands := map[int]string{}
	files, _ := filepath.Glob("/proc/[0-9]*/environ") // the pattern is well formed
	for _, file := range files {
		if env, err := os.ReadFile(file); err == nil && strings.Contains(string(env), "CODE="+j.path("code")) {
			command, _ := os.ReadFile(filepath.Join(filepath.Dir(file), "cmdline")) // it may have ended
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))               // the kernel has named it
			commands[pid] = string(command)
		}
	}
	return commands
}

func (j *job) readLog() string {
	text, _ := os.ReadFile(j.path("log")) // empty before the start
	return string(text)
}

func (j *job) awaitLog(text string) *job {
	j.t.Helper()
	require.EventuallyWithT(j.t, func(t *assert.CollectT) { assert.Contains(t, j.readLog(), text) }, waitTimeout, pollInterval)
	return j
}

func (j *job) finishWork(code int) {
	require.NoError(j.t, os.WriteFile(j.path("code"), fmt.Append(nil, code), 0o600))
}

func (j *job) signal(s syscall.Signal) {
	j.t.Helper()
	require.NoError(j.t, j.cmd.Process.Signal(s))
}

// awaitExit reports whether the job has succeeded.
func (j *job) awaitExit() bool {
	j.t.Helper()
	select {
	case <-j.gone:
	case <-time.After(waitTimeout):
		require.FailNow(j.t, "the job has not ended")
	}
	return j.cmd.ProcessState.Success()
}

// inputs are those of one use of the action or the component.
type inputs = standin.Inputs

// startWorker runs the action and the scripts under the stand-in for GitHub's runner.
func (j *job) startWorker(uses []inputs, scripts ...string) *job {
	j.t.Helper()
	args := standin.WorkerArgs(j.t, filepath.Join(j.deployDir, "github-action"), uses)
	return j.start(findProgram(j.t, "node"), slices.Concat(args, j.workerFlags, scripts)...)
}

func (j *job) startAct(with inputs) *job {
	j.t.Helper()
	j.writeYAML("repo/.github/workflows/deploy.yml", map[string]any{"on": "push", "jobs": map[string]any{"deploy": map[string]any{
		"runs-on": "self-hosted",
		"steps":   []any{map[string]any{"uses": "actions/checkout@v4"}, map[string]any{"uses": "./github-action", "with": with}, map[string]any{"run": work}},
	}}})
	j.createRepository("github-action")
	return j.runAct()
}

func (j *job) runAct(args ...string) *job {
	j.t.Helper()
	// act copies the folder for actions/checkout. With its cache server, it would listen on the outer address.
	return j.start(findProgram(j.t, "act"), append(args, "-P", "self-hosted=-self-hosted", "--no-cache-server", "--action-offline-mode", "--container-daemon-socket", "-")...)
}

// startGitLab runs work in a job of the component, under gitlab-ci-local.
func (j *job) startGitLab(with inputs) *job {
	j.t.Helper()
	return j.startPrintedPipeline(formatComponent(j.t, with, keys{"script": work}))
}

// startHiddenJobLocally is startGitLab for a job that extends the hidden job of 0.9, and has these keys of its own.
func (j *job) startHiddenJobLocally(with inputs, own keys) *job {
	j.t.Helper()
	return j.startPrintedPipeline(formatHiddenJob(j.t, with, withKeys(own, keys{"script": []string{work}})))
}

// runGitLab runs gitlab-ci-local under the process name of GitLab's runner.
func (j *job) runGitLab(args ...string) *job {
	j.t.Helper()
	local := findProgram(j.t, "gitlab-ci-local")
	const setName = `--import=data:text/javascript,process.title="gitlab-runner"` // Node.js replaces an earlier name
	return j.start(findProgram(j.t, "node"), append([]string{setName, local, "--force-shell-executor"}, args...)...)
}
