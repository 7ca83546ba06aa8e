package failover_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const idleProcesses = 1000

const (
	ssh = `ssh -F "$RECORDS/ssh_config" web1 `

	// keepAliveScript fails if it needs a second connection.
	keepAliveScript = pythonSteps + `
import http.client, ssl

context = ssl.create_default_context(cafile=os.environ["RECORDS"] + "/ca.pem")
connection = http.client.HTTPSConnection(os.environ["HTTPS_URL"].removeprefix("https://"), context=context)
connection.connect()
connection.auto_open = False
for n in steps():
    connection.request("POST", "/" + name, n)
    response = connection.getresponse()
    response.read()
    assert response.status == 200
`
)

// confinedScripts are the jobs that run with --confine, by name.
var confinedScripts = map[string]string{
	"ssh-session": `{ ` + repeatStep(`echo "echo $n | tee -a \$RECORDS/$0"`) + `; } | ` + ssh + `sh -e >/dev/null`,
	"ssh-upload":  `{ ` + repeatStep(`printf '%262144d\n' "$n"`) + `; } | ` + ssh + `"stdbuf -oL tr -d ' ' >\$RECORDS/$0"`,
	"ssh-steps":   repeatStep(ssh + `-n "sleep 4; echo $n >>\$RECORDS/$0"`),
	"curl":        repeatStep(`curl -fsS --cacert "$RECORDS/ca.pem" -d "$n" "$HTTPS_URL/$0"`),
	"keep-alive":  `exec python3 -c '` + keepAliveScript + `' "$0" "$1"`,
	"psql": `{ echo 'BEGIN;'; ` + repeatStep(`echo "INSERT INTO step VALUES ($n) RETURNING n;"`) + `; echo 'COMMIT;'; } |
		psql -XAtq -v ON_ERROR_STOP=1 "$DATABASE_URL" >"$RECORDS/$0"`,
}

// consoleScript checks that it has made all its steps, because the client can take a cut for a normal end.
var consoleScript = `{ ` + repeatStep(`echo "step $n"`) + `; } | demo device console: >/dev/null; test -e "$1.$0"`

// runner is one sidecar with the times of an installed one, and its jobs. No job retries.
type runner struct {
	*fleet
	sidecar *cluster.Sidecar
	targets *targets
	running map[string]*countingJob // by name
	scopes  []string                // of all jobs
}

// countingJob sends the numbers of its steps, so its server shows a step that is missing or was done twice.
type countingJob struct {
	*cluster.Process
	command   cluster.Command
	readSteps func(job string) []string // those that have arrived
	mayBeLost bool                      // the guarantees do not let it outlast an outage
}

// startRunner returns when a step of each job has arrived.
func startRunner(t *testing.T) *runner {
	exectest.NeedNamespaces(t)
	for _, program := range []string{"ssh", "sshd", "psql", "curl", "python3"} {
		fixture.FindProgram(t, program)
	}
	r := &runner{fleet: startIdleFleet(t, strict, "lossless"), targets: startTargets(t), running: map[string]*countingJob{}}
	startIdleProcesses(t, r.Dir, idleProcesses)
	demo := filepath.Join(r.Bin, "demo")
	r.sidecar = r.startSidecarWith(cluster.SidecarConfig{
		Node:      "installed",
		Providers: r.targets.listProviders(),
		Cleaning:  []cluster.Cleaning{{Match: "acme/device:*", Timeout: time.Minute, Command: []string{demo, "-board", r.targets.board, "device", "reset:"}}},
		More:      map[string]any{"session": installedSession(), "proxy": map[string]any{"listen": loopbackAddress(reservePort(t))}},
	})
	r.startCountingJobs()
	require.Empty(t, r.awaitProgress(r.listJobs()...))
	return r
}

func (r *runner) startCountingJobs() {
	for name, script := range confinedScripts {
		command := r.scriptCommand(name, "environment:"+name, script)
		command.Args = slices.Insert(command.Args, 1, "--confine")
		r.startCountingJob(&countingJob{command: command, readSteps: r.targets.readRecord})
	}
	for _, command := range []cluster.Command{
		r.scriptCommand("plain", "environment:plain", repeatStep(writeOnce)),
		r.scriptCommand("slow", "environment:slow", repeatStep(writeOnce)),
		r.acquireCommand(r.sidecar, "acquire", r.stopFileOf("acquire")),
		r.pythonCommand(r.sidecar, "python", r.stopFileOf("python"), true),
	} {
		r.startCountingJob(&countingJob{command: command, readSteps: r.readWrites})
	}

	noGrace := r.pythonCommand(r.sidecar, "no-grace", r.stopFileOf("no-grace"), false)
	r.startCountingJob(&countingJob{command: noGrace, readSteps: r.readWrites, mayBeLost: true})
	for name := range r.running {
		r.scopes = append(r.scopes, "environment:"+name)
	}

	r.scopes = append(r.scopes, "device:board")
	console := r.scriptCommand("console", "device:board", consoleScript)
	r.startCountingJob(&countingJob{command: console, readSteps: r.targets.readConsole, mayBeLost: true})
}

func (r *runner) scriptCommand(name, scope, script string) cluster.Command {
	return cluster.Command{
		Name: name,
		Path: r.Forgeyard(),
		Dir:  r.Dir,
		Args: runArgs(r.sidecar, scope, script, name, r.stopFileOf(name)),
		Env:  append(r.jobEnv(r.sidecar.Socket), r.targets.jobEnv()...),
	}
}

func (r *runner) startCountingJob(job *countingJob) {
	job.Process = startProcess(r.t, job.command)
	r.running[job.Name] = job
}

func (r *runner) stopFileOf(job string) string { return r.stopFile() + "-" + job }

func (r *runner) listJobs() []string { return slices.Sorted(maps.Keys(r.running)) }

// readWrites returns the bodies of the job's writes under its latest lease.
func (r *runner) readWrites(job string) (bodies []string) {
	var token uint64
	for _, w := range r.findWrites(func(w write) bool { return w.Path == "/plans/"+job }) {
		if w.Token != token {
			token, bodies = w.Token, nil
		}
		bodies = append(bodies, w.Body)
	}
	return bodies
}

// awaitProgress waits until a further step of each job has arrived. It returns the jobs that have ended instead,
// and fails the test unless they may be lost.
func (r *runner) awaitProgress(names ...string) (lost []string) {
	before := map[string]int{}
	for _, name := range names {
		before[name] = len(r.running[name].readSteps(name))
	}
	for _, name := range names {
		job := r.running[name]
		waitUntil(r.t, name+" makes a step or ends", func() bool {
			steps := len(job.readSteps(name))
			return hasEnded(job.Process) || steps > 0 && steps != before[name] // a job that starts again has fewer
		})
		if hasEnded(job.Process) {
			assert.True(r.t, job.mayBeLost, "%s is lost: %v: %s", name, job.Err(), job.Tail())
			lost = append(lost, name)
		}
	}
	if r.t.Failed() {
		r.t.FailNow()
	}
	return lost
}

// requireNoHarm requires that the jobs go on, and that no scope needs an operator. A job that may be lost
// starts again, and must get its scope. It returns the names of those.
func (r *runner) requireNoHarm(incident string) (lost []string) {
	lost = r.awaitProgress(r.listJobs()...)
	for _, name := range lost {
		job := r.running[name]
		steps := job.readSteps(name)
		require.Equal(r.t, countTo(len(steps)), steps, name)
		r.t.Logf("%s: %s has ended with %v", incident, name, job.Err())
		r.startCountingJob(job)
	}
	require.Empty(r.t, r.awaitProgress(lost...), "%s: these jobs did not get their scopes again", incident)
	require.Empty(r.t, r.listBlockedScopes(), incident)
	promise.Kept(r.t, provider.Judge(r.guard.Log(), true))
	r.t.Logf("%s: %d of %d jobs went on; no scope blocked", incident, len(r.running)-len(lost), len(r.running))
	return lost
}

// askToEnd lets jobs end after their current step.
func (r *runner) askToEnd(names ...string) {
	for _, name := range names {
		require.NoError(r.t, os.WriteFile(r.stopFileOf(name), nil, 0o600))
	}
}

// requireSuccess waits for the end of jobs, and requires that each of their steps has arrived exactly once.
func (r *runner) requireSuccess(names ...string) {
	for _, name := range names {
		job := r.running[name]
		waitUntil(r.t, name+" ends", func() bool { return hasEnded(job.Process) })
		require.NoError(r.t, job.Err(), "%s: %s", name, job.Tail())
		total := parseInt(r.t, strings.TrimSpace(poll.ReadText(r.stopFileOf(name)+"."+name)))
		require.Equal(r.t, countTo(total), job.readSteps(name), name)
		delete(r.running, name)
	}
}

// finish ends all jobs, and requires that the next job gets each scope.
func (r *runner) finish() {
	r.askToEnd(r.listJobs()...)
	r.requireSuccess(r.listJobs()...)
	require.Equal(r.t, r.targets.readRecord("psql"), r.targets.runSQL("SELECT n FROM step ORDER BY n"), "committed rows")
	for _, scope := range r.scopes {
		require.NoError(r.t, r.runShortJob(r.sidecar, scope))
	}
	require.Empty(r.t, r.listBlockedScopes())
}

func countTo(last int) (numbers []string) {
	for n := range last {
		numbers = append(numbers, fmt.Sprint(n+1))
	}
	return numbers
}
