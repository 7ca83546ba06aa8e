package packages_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// The exit codes of `forgeyard run`.
const (
	exitReplaced = 114
	exitLost     = 115
	exitBlocked  = 118
	exitKilled   = 128 + 9
)

// The commands of testdata/jobs.
const (
	work         = "/opt/jobs/work"
	stubbornWork = work + " --stubborn"
)

// fleet is the authority and the two runners of the team's page. Jobs start on the first runner, and the jobs that
// wait for them on the second.
type fleet struct {
	*testing.T
	authority, first, second container
}

// startFleet sets up the packages of dist as the page says. The test must be alone.
func startFleet(t *testing.T, dist, action string) fleet {
	t.Helper()
	n := newNetwork(t, "authority", "runner-1", "runner-2")
	n.dist = dist
	f := fleet{T: t, authority: n.bootMachine("authority"), first: n.bootMachine("runner-1"), second: n.bootMachine("runner-2")}
	f.authority.startSSHServer()
	f.first.startSSHServer()

	node, err := exec.LookPath("node")
	require.NoError(t, err)
	require.NoError(t, os.CopyFS(f.first.path("opt/jobs"), os.DirFS("testdata/jobs")))
	require.NoError(t, os.CopyFS(f.first.path("opt/jobs/action"), os.DirFS(action)))
	runProgram(t, "cp", "--dereference", node, "../runners/testdata/worker.mjs", f.first.path("opt/jobs"))
	f.first.runScript("chmod -R a+rX /opt/jobs")

	page := &team{T: t, places: map[string][]container{"the authority's machine": {f.authority}, "each runner": {f.first, f.second}}}
	page.runSection("2. Start the authority")
	page.runSection("3. Join the runners")
	return f
}

func (f fleet) inTest(t *testing.T) fleet {
	return fleet{T: t, authority: f.authority.inTest(t), first: f.first.inTest(t), second: f.second.inTest(t)}
}

func (f fleet) runOnRunners(script string) {
	f.Helper()
	f.first.runScript(script)
	f.second.runScript(script)
}

// asOperator begins a command of the operator of the page, on the authority's machine.
const asOperator = "forgeyard --config kim.yaml "

// job is a script of the user ci, in a folder of its own.
type job struct {
	fleet
	runner container
	dir    string
	scope  string
	cmd    *exec.Cmd
}

var lastID atomic.Int32

func newScope(kind string) string { return fmt.Sprintf("acme/%s:s%03d", kind, lastID.Add(1)) }

// startJob replaces the script by the command.
func (f fleet) startJob(runner container, scope, command string) *job {
	f.Helper()
	j := &job{fleet: f, runner: runner.asUser("ci"), scope: scope, dir: fmt.Sprint("/home/ci/job-", lastID.Add(1))}
	j.cmd = j.runner.prepareScript(fmt.Sprintf("mkdir %s; cd %[1]s; echo $$ >job.pid; exec %s >log 2>&1", j.dir, command))
	require.NoError(f, j.cmd.Start())
	f.Cleanup(func() {
		if f.Failed() {
			f.Logf("%s\n%s", command, j.readFile("log"))
		}
	})
	return j
}

// holder returns the command line of a job that runs a command under a scope.
type holder func(scope, command string) string

func byRun(scope, command string) string {
	return "forgeyard run --scope " + scope + " --wait 3m -- " + command
}

func byAction(scope, command string) string {
	return fmt.Sprintf(`/opt/jobs/node /opt/jobs/worker.mjs /opt/jobs/action '[{"scope": "%s", "wait": "3m", "for": "1h"}]' 'exec %s'`, scope, command)
}

func byRunInAction(scope, command string) string { return byAction(scope, byRun(scope, command)) }

// startWork returns when the command has written, and waits at its gate.
func (f fleet) startWork(by holder, scope, command string) *job {
	f.Helper()
	j := f.startJob(f.first, scope, by(scope, command))
	j.runner.awaitCondition("test -s " + j.dir + "/work.pid")
	return j
}

func (j *job) readFile(name string) string {
	return strings.TrimSpace(poll.ReadText(j.runner.path(j.dir + "/" + name)))
}

// formatHasStopped returns a command for the job's runner that succeeds if the work no longer runs.
func (j *job) formatHasStopped() string {
	return "! grep -s ^State:.[^Z] /proc/" + j.readFile("work.pid") + "/status"
}

// startNext starts a job on the other runner, which fails if the work of j still runs.
func (j *job) startNext(flags string) *job {
	j.Helper()
	command := fmt.Sprintf("forgeyard run --scope %s --wait 3m %s -- ssh runner-1 '%s'", j.scope, flags, j.formatHasStopped())
	return j.startJob(j.second, j.scope, command)
}

// queueNext is startNext, and returns when that job waits.
func (j *job) queueNext() *job {
	j.Helper()
	next := j.startNext("")
	j.authority.awaitCondition(asOperator + "waiters --scope " + j.scope + " | grep runner-2")
	return next
}

func (j *job) finishWork(code int) {
	j.Helper()
	j.runner.runScript(fmt.Sprintf("echo %d >%s/gate", code, j.dir))
}

// signal takes the file with the id of a process.
func (j *job) signal(name, file string) {
	j.Helper()
	j.runner.runScript("kill -s " + name + " " + j.readFile(file))
}

func (j *job) forceRelease() {
	j.Helper()
	j.authority.runScript(asOperator + "force-release " + j.scope + " --epoch " + j.readLease().Epoch + " --reason 'the job hangs'")
}

func (j *job) requireExit(code int) {
	j.Helper()
	_ = j.cmd.Wait() // the state has the code
	require.Equal(j, code, j.cmd.ProcessState.ExitCode())
}

type lease struct {
	Epoch string
	Marks map[string]string
}

// readLease returns the first lease of the job's scope.
func (j *job) readLease() lease {
	j.Helper()
	var list struct{ Leases []struct{ Lease lease } }
	output := j.authority.runScript(asOperator + "leases --ended --scope " + j.scope + " -o json")
	require.NoError(j, json.Unmarshal([]byte(output), &list), output)
	require.NotEmpty(j, list.Leases)
	return list.Leases[len(list.Leases)-1].Lease
}
