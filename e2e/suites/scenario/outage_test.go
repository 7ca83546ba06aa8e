package scenario_test

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// outageJob is a shell script on a node with a grace. It runs in dir.
type outageJob struct {
	*cluster.Process
	t       *testing.T
	dir     string
	sidecar *cluster.Sidecar
}

// startOutageJob returns when the script has printed "began". It can call await_outage.
func (b *bench) startOutageJob(script string, providers ...cluster.Provider) *outageJob {
	session := longSession()
	session.TTL = 10 * time.Second
	session.UncertainAfter = 3 * time.Second
	session.Margin = time.Second
	session.Grace = 10 * time.Minute
	j := &outageJob{t: b.t, dir: b.t.TempDir(), sidecar: b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session, Providers: providers})}
	script = `cd "$1"; export PATH="$2:$PATH" FORGEYARD_SOCKET="$3" S=acme/environment:prod
		await_outage() { echo began; until [ -e outage ]; do sleep 0.1; done; }
		` + script
	var err error
	j.Process, err = cluster.Start(cluster.Command{Name: "job", Path: "/bin/sh", Args: []string{"-ec", script, "job", j.dir, b.Bin, j.sidecar.Socket}, Dir: b.Dir})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { j.Kill() })
	j.awaitOutput("began")
	return j
}

func (j *outageJob) awaitOutput(text string) {
	j.t.Helper()
	require.Eventually(j.t, func() bool { return strings.Contains(j.Tail(), text) }, 2*time.Minute, 50*time.Millisecond, "the job has not printed %q", text)
}

// killAuthorityUntilSuspended lets the job go on when its hold has passed the hard deadline.
func (b *bench) killAuthorityUntilSuspended(j *outageJob) {
	b.t.Helper()
	_ = b.Authority.Kill() // its exit status is the signal
	require.Eventually(b.t, func() bool {
		out, _ := b.Command("sidecar", "status", "--socket", j.sidecar.Socket).Output() // it fails in an outage
		return strings.Contains(string(out), "suspended")
	}, 2*time.Minute, 500*time.Millisecond)
	require.NoError(b.t, os.WriteFile(filepath.Join(j.dir, "outage"), nil, 0o600))
}

func (j *outageJob) requireSuccess() {
	j.t.Helper()
	select {
	case <-j.Gone():
		require.NoError(j.t, j.Err(), j.Tail())
	case <-time.After(2 * time.Minute):
		require.FailNow(j.t, "the job has not ended", j.Tail())
	}
}

func TestAcquire_StepsOutlastAnOutageAndAKilledSidecar(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]string{
		"run":     `forgeyard run --scope $S -- true`,
		"effect":  `forgeyard effect --provider git --operation push -- true`,
		"release": `true`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBench(t, "sqlite")
			j := b.startOutageJob(`eval "$(forgeyard acquire --scope $S --for 1h --wait 1m)"; await_outage; ` + step + `; forgeyard release --succeeded`)
			b.killAuthorityUntilSuspended(j)
			j.awaitOutput("waits for the authority")
			_ = j.sidecar.Kill() // its exit status is the signal
			require.NoError(t, j.sidecar.Restart(t.Context()))
			require.NoError(t, b.Authority.Resurrect(t.Context()))
			j.requireSuccess()
		})
	}
}

func TestEffect_InAStepOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	j := b.startOutageJob(`eval "$(forgeyard acquire --scope $S --for 1h --wait 1m)"
		forgeyard run --scope $S -- forgeyard effect --provider helm --operation upgrade -- sh -c 'echo began; until [ -e outage ]; do sleep 0.1; done'
		forgeyard release --succeeded`)
	b.killAuthorityUntilSuspended(j)
	require.NoError(t, b.Authority.Resurrect(t.Context()))
	j.requireSuccess()
	require.NotContains(t, j.Tail(), "unknown")
}

// connectThenAsk is paused between its connects and its requests.
const connectThenAsk = `
import json, os, socket, subprocess, time
status = json.loads(subprocess.check_output(["forgeyard", "sidecar", "status", "-o", "json"]))
host, port = status["proxy"].split(":")
proxy = socket.create_connection((host, int(port)))
local = socket.socket(socket.AF_UNIX)
local.connect(os.environ["FORGEYARD_SOCKET"])
print("began", flush=True)
while not os.path.exists("outage"):
    time.sleep(0.1)
for name, c in ("proxy", proxy), ("local API", local):
    c.sendall(b"GET /v1/status HTTP/1.1\r\nHost: localhost\r\n\r\n")
    assert c.recv(4) == b"HTTP", name + " has closed the connection"
`

func TestRun_KeepsTheConnectionsThatItOpenedBeforeItsPause(t *testing.T) {
	t.Parallel()
	const headerTimeout = 10 * time.Second // of the sidecar, without a grace
	b := startBench(t, "sqlite")
	j := b.startOutageJob(`forgeyard run --scope $S --wait 1m -- python3 -c '` + connectThenAsk + `'`)
	timeout := time.NewTimer(headerTimeout + time.Second)
	b.killAuthorityUntilSuspended(j)
	<-timeout.C
	require.NoError(t, b.Authority.Resurrect(t.Context()))
	j.requireSuccess()
}

// talkThroughOutage exchanges a word with the provider before the outage, and another one after it.
const talkThroughOutage = `
import os, socket, time
host, port = os.environ["FORGEYARD_ADDR_SHELL"].split(":")
c = socket.create_connection((host, int(port)))
c.sendall(b"a")
assert c.recv(1) == b"a"
print("began", flush=True)
while not os.path.exists("outage"):
    time.sleep(0.1)
c.sendall(b"b")
assert c.recv(1) == b"b"
`

func TestRun_KeepsItsConnectionBesideAScopeWithThePolicyFree(t *testing.T) {
	t.Parallel()
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer echo.Close()
	go func() {
		if c, err := echo.Accept(); err == nil {
			_, _ = io.Copy(c, c) // the job checks what comes back
			c.Close()
		}
	}()
	b := startWith(t, "sqlite", map[string]any{"version": 1}) // an environment has reconcile, and a workflow group has free
	script := `forgeyard run --scope $S --scope acme/workflow-group:deploy --wait 1m -- python3 -c '` + talkThroughOutage + `'
		forgeyard run --scope $S --wait 1m -- true`
	j := b.startOutageJob(script, cluster.Provider{Name: "shell", URL: "tcp://" + echo.Addr().String()})
	b.killAuthorityUntilSuspended(j)
	require.NoError(t, b.Authority.Resurrect(t.Context()))
	j.requireSuccess()
}
