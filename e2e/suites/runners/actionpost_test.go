package runners_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// This file tests what the post step of the Action does with the processes and the data that the steps have left.

// serveForever takes an address and a port, and writes the file "serves" when it listens.
const serveForever = `#!/usr/bin/env python3
import socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
open("serves", "w").write(str(server.getsockname()[1]))
while True:
    client = server.accept()[0]
    client.sendall(b"it serves\n")
    client.close()
`

const (
	startListener = `nohup ./serve.py %s >/dev/null 2>&1 & until [ -s serves ]; do sleep 0.1; done`
	askListener   = `bash -c 'cat </dev/tcp/127.0.0.1/$(cat serves)'`
	// startClient leaves a process with an open connection, on which it has sent a line.
	startClient = `bash -c 'exec 3<>/dev/tcp/${ECHO/://}; echo v41 >&3; read -r <&3; touch connected; exec sleep 600' >/dev/null 2>&1 &
		until [ -e connected ]; do sleep 0.1; done`
	escapeRunner = "export RUNNER_TRACKING_ID=\n"
)

var fixedPortCount atomic.Int32

// newFixedPort returns a free port below those that the kernel chooses.
func newFixedPort() int {
	for {
		port := 20000 + os.Getpid()%100*100 + int(fixedPortCount.Add(1))
		if l, err := net.Listen("tcp", fmt.Sprint(":", port)); err == nil {
			l.Close()
			return port
		}
	}
}

func TestActionSteps_KeepTheirServices(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	for name, user := range stepUsers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, user)
			j.writeFile("repo/serve.py", serveForever)
			j.writeFile("repo/ask/action.yml", "runs: {using: node24, main: main.cjs}")
			j.writeFile("repo/ask/main.cjs", `require("node:net").connect(Number(require("node:fs").readFileSync("serves")), "127.0.0.1").pipe(process.stdout)`)

			j.startUnderAct(useAction(inputs{"scope": j.scope}),
				fmt.Sprintf(startListener, fmt.Sprint("127.0.0.1 ", newFixedPort())),
				`eval "$(ssh-agent)"; printf 'SSH_AUTH_SOCK=%s\nSSH_AGENT_PID=%s\n' "$SSH_AUTH_SOCK" "$SSH_AGENT_PID" >>"$GITHUB_ENV"`,
				askListener+"; ssh-add -l || true; ssh-agent -k",
				keys{"uses": "./ask"})

			require.True(t, j.awaitExit())
			require.Equal(t, 2, strings.Count(j.readLog(), "it serves"), "a later step and a uses: step reach it")
			j.requireLog("The agent has no identities", "they are ended now")
			require.Equal(t, success, m.awaitEnding(t, j.scope))
		})
	}
}

func TestActionPost_FailsOnlyForWorkThatWouldHaveGoneOn(t *testing.T) {
	t.Parallel()
	m := newStepTeam(t, thisRelease)
	service := fmt.Sprintf(startListener, "0.0.0.0 0")
	for name, c := range map[string]struct {
		script      string
		workerFlags []string
		message     string // empty for a success
		isBlocked   bool
	}{
		"test-server":              {script: service},
		"service":                  {script: escapeRunner + service, message: "was a service, and that service is down"},
		"service-in-a-container":   {script: escapeRunner + service, workerFlags: []string{"--container"}},
		"escaped-on-loopback":      {script: escapeRunner + fmt.Sprintf(startListener, "127.0.0.1 0"), message: "service is down"},
		"escaped-worker":           {script: escapeRunner + "sleep 600 >/dev/null 2>&1 &", message: "service is down"},
		"worker-without-variables": {script: "env -i sleep 600 >/dev/null 2>&1 &"},
		"escaped-daemon":           {script: escapeRunner + "setsid " + fmt.Sprintf(startListener, fmt.Sprint("127.0.0.1 ", newFixedPort())), message: "service is down"},
		"client":                   {script: startClient},
		"escaped-client":           {script: escapeRunner + startClient, message: "had an open connection", isBlocked: true},
		"client-of-a-failed-job":   {script: startClient + "; exit 3", message: "they are ended now", isBlocked: true},
		"server-of-a-failed-job":   {script: service + "; send v41; exit 3", message: "they are ended now"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, asRoot)
			j.workerFlags = c.workerFlags
			j.env = append(j.env, "ECHO="+startEchoServer(t))
			j.writeFile("repo/serve.py", serveForever)

			hasSucceeded := j.startUnderWorker([]inputs{{"scope": j.scope, "ordinal": "41"}}, c.script).awaitExit()

			require.Equal(t, c.message == "", hasSucceeded)
			j.requireLog(c.message)
			require.Equal(t, hasSucceeded, m.awaitEnding(t, j.scope).status == lease.JobSucceeded)
			code, out := m.RunAsJob(m.other, "run", "--lock-only", "--scope", j.scope, "--wait", "45s", "--", "true")
			require.Equal(t, map[bool]int{true: blocked}[c.isBlocked], code, out)
		})
	}
}

// The step has ended before the server reads anything.
func TestActionPost_WaitsForWhatTheStepsHaveSent(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	m := newStepTeam(t, thisRelease)
	for _, isRead := range []bool{true, false} {
		t.Run(fmt.Sprint("read=", isRead), func(t *testing.T) {
			t.Parallel()
			j := m.newStepJob(t, asRoot)
			server, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer server.Close()
			upload := fmt.Sprintf("head -c %d /dev/zero >/dev/tcp/%s", size, strings.Replace(server.Addr().String(), ":", "/", 1))
			j.startUnderWorker([]inputs{{"scope": j.scope}}, upload).awaitLog("the release waits until provider")
			c, err := server.Accept()
			require.NoError(t, err)
			defer c.Close()

			if isRead {
				received, err := io.Copy(io.Discard, c)
				require.NoError(t, err)
				require.EqualValues(t, size, received)
			}

			require.Equal(t, isRead, j.awaitExit())
			require.Equal(t, isRead, m.awaitEnding(t, j.scope).status == lease.JobSucceeded)
		})
	}
}
