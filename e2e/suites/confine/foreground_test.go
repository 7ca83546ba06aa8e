package confine_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/daemons"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const engineSocket = daemons.DockerSocket

// enterEngine returns nil in the outer process. Only root and the group web may open the socket, so the sidecar
// may not.
func enterEngine(t *testing.T, providers ...string) *engine {
	m := enterMachine(t, append(dockerPrograms(), "busybox", "jq"), providers...)
	if m == nil {
		return nil
	}
	return m.startEngineWithApp()
}

func (m *machine) startEngineWithApp() *engine {
	e := m.startDocker()
	e.run("sh", "-ec", daemons.ImportBox)
	e.run("chgrp", "web", engineSocket)
	e.run("docker", "run", "--detach", "--name", "app", "--network", "none", "box", "sh", "-c", "echo up; exec sleep 3600")
	return e
}

// dockerJob has deployed a service, and runs a tool in the foreground.
type dockerJob struct {
	*engine
	*cluster.Process
	t                    *testing.T
	scope, service, tool string
}

// The tools ignore SIGTERM, as process 1 of a container does by default. They get the name of the tool as $0.
const (
	runTool  = `docker run --rm --network none --name $0 box sh -c 'echo works; exec sleep 3600'`
	execTool = `docker exec app sh -c 'echo works; exec sleep 3600'`
)

// startJob returns when the tool works.
func (e *engine) startJob(t *testing.T, script string) *dockerJob {
	command := e.confineCommand("--kill-grace", "1s")
	j := &dockerJob{engine: e, t: t, scope: command[slices.Index(command, "--scope")+1]}
	j.service, j.tool = fmt.Sprintf("service-%d", e.jobs), fmt.Sprintf("tool-%d", e.jobs)
	script = "docker run --detach --network none --name $1 box sleep 3600; " + script
	args := slices.Concat([]string{"DOCKER_HOST=" + dockerHost}, command, []string{"sh", "-c", script, j.tool, j.service})
	j.Process = e.start(cluster.Command{Name: j.tool, Path: "env", Args: args})
	e.awaitLog(j.Process, "works")
	return j
}

func (e *engine) isRunning(container string) bool {
	return slices.Contains(strings.Fields(e.run("docker", "ps", "--format", "{{.Names}}")), container)
}

func (j *dockerJob) awaitKill() {
	isKilled := func() bool { return !j.isRunning(j.tool) }
	require.True(j.t, poll.Until(waitTimeout, 10*pollInterval, isKilled), "the tool still runs:\n%s", j.Tail())
}

// requireBlockedBy also checks that the services go on.
func (j *dockerJob) requireBlockedBy(scope, operation string) {
	var out []byte
	isBlocked := func() bool {
		next := j.command("forgeyard", "run", "--scope", scope, "--wait", "1m", "--", "true")
		out, _ = next.CombinedOutput() // the exit code tells
		require.Equal(j.t, 118, next.ProcessState.ExitCode(), "%s\n%s", out, j.Tail())
		return strings.Contains(string(out), operation+" (")
	}
	require.True(j.t, poll.Until(waitTimeout/4, 10*pollInterval, isBlocked), "the reason does not name %s: %s", operation, &out)
	require.True(j.t, j.isRunning(j.service))
	require.True(j.t, j.isRunning("app"))
}

// cancel repeats its signal, because a run waits for a container that ignores the first one.
func (j *dockerJob) cancel() {
	hasEnded := func() bool {
		select {
		case <-j.Gone():
			return true
		default:
			_ = syscall.Kill(j.PID(), syscall.SIGTERM) // it may have ended just now
			return false
		}
	}
	require.True(j.t, poll.Until(waitTimeout, 50*pollInterval, hasEnded), j.Tail())
}

func (j *dockerJob) restartSidecar(stop func() error) {
	require.NoError(j.t, stop())
	j.startSidecar()
}

// listEnds returns the ways in which a job loses its tool.
func listEnds() map[string]func(*dockerJob) {
	return map[string]func(*dockerJob){
		"cancel":          (*dockerJob).cancel,
		"killed run":      func(j *dockerJob) { require.NoError(j.t, syscall.Kill(j.PID(), syscall.SIGKILL)) },
		"force release":   func(j *dockerJob) { j.forceRelease(j.scope) },
		"stopped sidecar": func(j *dockerJob) { j.restartSidecar(j.sidecar.StopAtOnce) },
		"killed sidecar":  func(j *dockerJob) { j.restartSidecar(j.sidecar.Kill) },
	}
}

// Promise: A container that a job runs in the foreground through a unix:// provider ends with the lease, or blocks the
// scope. A service goes on. A confined job reaches that socket only with its own rights.
// Limit: The command of docker exec cannot be ended. The network of a container is not fenced.
func TestForeground_EndsWithTheLeaseOrBlocksTheScope(t *testing.T) {
	e := enterEngine(t, "docker=unix:///var"+engineSocket) // that folder is a symbolic link
	if e == nil {
		return
	}
	for name, end := range listEnds() {
		t.Run("run/"+name, func(t *testing.T) {
			j := e.startJob(t, runTool)
			end(j)
			j.awaitKill()
			j.requireBlockedBy(j.scope, "container "+j.tool)
		})
		t.Run("exec/"+name, func(t *testing.T) {
			j := e.startJob(t, execTool)
			end(j)
			j.requireBlockedBy(j.scope, "exec in container app")
		})
	}
	t.Run("nested run", func(t *testing.T) {
		const inner = "acme/environment:inner"
		leavesTool := runTool + ` >/run/nested & until grep works /run/nested; do sleep 0.1; done; kill -9 $!`
		require.NoError(t, os.WriteFile("/run/nested.sh", []byte(strings.ReplaceAll(leavesTool, "$0", "$1")), 0o600))
		j := e.startJob(t, `forgeyard run --scope `+inner+` -- sh /run/nested.sh $0; echo returned; sleep 3600`)
		e.awaitLog(j.Process, "returned")
		require.False(t, e.isRunning(j.tool))
		j.requireBlockedBy(inner, "container "+j.tool)
		require.NoError(t, j.Stop())
	})
	t.Run("killed run and sidecar", func(t *testing.T) {
		j := e.startJob(t, runTool)
		require.NoError(t, j.Pause())
		require.NoError(t, e.sidecar.Kill())
		require.NoError(t, syscall.Kill(j.PID(), syscall.SIGKILL))
		e.run("chown", "ci", engineSocket)
		require.True(t, e.isRunning(j.tool))
		e.startSidecar()
		j.awaitKill()
		j.requireBlockedBy(j.scope, "container "+j.tool)
	})
}

// listDockerRows must leave the log of the job empty, so they block no scope.
func listDockerRows() []row {
	const box = "--network none box"
	const build = `printf 'FROM box\nRUN ["touch", "/tmp/built"]\n' >Dockerfile; docker build --network none --no-cache -t built . >log 2>&1 || cat log
		docker run --rm --network none built cat /tmp/built && echo built`
	rows := []row{
		{name: "run --rm", script: `docker run --rm ` + box + ` sh -c 'echo out; exit 3'`, want: "^out\n$"},
		{name: "run of a missing program", script: `docker run ` + box + ` missing 2>&1 | grep -o 'not found'`, want: "not found"},
		{name: "run -i", script: `seq 50000 | docker run --rm -i ` + box + ` cat | tail -n 1`, want: "^50000\n$"},
		{name: "run -i that reads a part", script: `yes 2>/dev/null | docker run --rm -i ` + box + ` head -n 1 >/dev/null 2>&1; echo done`, want: "done"},
		{name: "run whose reader leaves", script: `docker run --rm ` + box + ` sh -c 'echo a; sleep 0.3; echo b; sleep 0.3' 2>/dev/null | head -n 1`, want: "^a\n$"},
		{name: "run -i that reads nothing", script: `seq 20000 | docker run --rm -i ` + box + ` true >/dev/null 2>&1; echo done`, want: "done"},
		{name: "run -d", script: `id=$(docker run -d ` + box + ` sleep 3600); docker inspect -f '{{.State.Status}}' $id`, want: "running"},
		{name: "exec", script: `docker exec app sh -c 'echo out; exit 3'`, want: "^out\n$"},
		{name: "exec -i without output", script: `(seq 100; sleep 1) | docker exec -i app sh -c 'cat >/dev/null'; echo $?`, want: "^0\n$"},
		{name: "exec -d", script: `docker exec -d app sleep 3600; echo $?`, want: "^0\n$"},
		{name: "attach", script: `timeout 1 docker attach --no-stdin --sig-proxy=false app; docker inspect -f '{{.State.Status}}' app`, want: "running"},
		{name: "logs -f", script: `docker logs -f app >log & until grep up log; do sleep 0.1; done 2>/dev/null; kill $!; wait`, want: "up"},
		{name: "build", script: "export DOCKER_BUILDKIT=0; " + build, want: "^built\n$"},
		{name: "build with BuildKit", script: "export DOCKER_BUILDKIT=1; " + build, want: "^built\n$"},
	}
	for i := range rows {
		rows[i].groups = true
	}
	return rows
}

func TestForeground_OrdinaryUsesLeaveTheScopeFree(t *testing.T) {
	e := enterEngine(t, "docker=unix://"+engineSocket)
	if e == nil {
		return
	}
	rows := listDockerRows()
	const asCI = `setpriv --reuid=ci --regid=ci `
	const tryEngine = `python3 -c 'import socket; socket.socket(socket.AF_UNIX).connect("` + engineSocket + `")' 2>&1 | tail -n 1`
	e.compare(asRoot(), append(rows,
		row{name: "owner of the socket", script: `stat -c '%U %G %a' ` + engineSocket, want: "root web 660"},
		row{name: "another user who may not open it", script: asCI + `--clear-groups ` + tryEngine, want: "Permission denied"},
		row{name: "another user who may open it", script: `HOME=/home/ci ` + asCI + `--groups=web docker exec app echo out`, want: "^out\n$"},
	))
	require.True(t, e.isRunning("app"))

	e.compare(asUser(), []row{rows[0], {name: "a user who may not open it", script: tryEngine, want: "Permission denied"}})
}

func TestForeground_AnEngineThatIsNoProviderGetsOneLine(t *testing.T) {
	e := enterEngine(t)
	if e == nil {
		return
	}
	e.compare(asRoot(), []row{
		{name: "unused", script: `echo done`, want: "done"},
		{
			name: "used", script: `docker exec app echo one; echo two | docker run --rm -i --network none box cat`, want: "^one\ntwo\n$",
			says: "^forgeyard: the container engine at /run/engine.sock is not fenced[^\n]*url: \"unix:///run/engine.sock\"[^\n]*\n$",
		},
	})
}
