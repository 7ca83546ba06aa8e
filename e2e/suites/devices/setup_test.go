package devices_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const waitTimeout = 2 * time.Minute

// lab is an authority with an inventory.
type lab struct {
	*fixture.Stack
	t *testing.T
}

func startLab(t *testing.T, c cluster.Serving, devices ...map[string]any) *lab {
	t.Helper()
	c.More, c.Timing = map[string]any{"devices": devices}, map[string]any{"lock_delay": "3s"}
	l := &lab{Stack: fixture.Start(t, c), t: t}
	l.Env = []string{"PATH=" + l.Bin + ":" + os.Getenv("PATH"), "HOME=" + l.Dir, "FORGEYARD_CONFIG=" + l.Authority.OperatorConfig}
	return l
}

// phoneEntry returns an entry of the inventory. more are further labels, as name and value.
func phoneEntry(n int, more ...any) map[string]any {
	labels := map[string]any{"model": "pixel8", "serial": fmt.Sprintf("P8-%d", n)}
	for i := 0; i < len(more); i += 2 {
		labels[more[i].(string)] = more[i+1]
	}
	return map[string]any{"scope": fmt.Sprint("acme/device:rack-", n), "labels": labels}
}

// startNode starts a sidecar whose reset hook notes the serial number, and fails if a file names it as broken.
func (l *lab) startNode(c cluster.SidecarConfig) *cluster.Sidecar {
	l.t.Helper()
	c.Session = cluster.LongSession()
	c.Cleaning = []cluster.Cleaning{{
		Match:   "acme/device:*",
		Timeout: waitTimeout,
		Command: []string{
			"/bin/sh", "-c", `cd "$0" && echo "$FORGEYARD_LABEL_SERIAL" >>resets && ! test -e "broken-$FORGEYARD_LABEL_SERIAL"`, l.Dir,
		},
	}}
	return l.StartSidecar(c)
}

func (l *lab) readResets() []string {
	text, _ := os.ReadFile(filepath.Join(l.Dir, "resets")) // it is missing before the first one
	return strings.Fields(string(text))
}

func (l *lab) waitUntil(what string, holds func() bool) {
	l.t.Helper()
	require.True(l.t, poll.Until(waitTimeout, 20*time.Millisecond, holds), what)
}

// runForgeyard returns the output of forgeyard on a node, which must end with that code.
func (l *lab) runForgeyard(on *cluster.Sidecar, want int, args ...string) string {
	l.t.Helper()
	code, out := l.RunAsJob(on, args...)
	require.Equal(l.t, want, code, "%v: %s", args, out)
	return out
}

// deviceStates returns those of the devices, in the order of their names.
func (l *lab) deviceStates() string {
	var list struct{ Devices []struct{ State string } }
	out, err := l.OperatorCommand("devices", "-o", "json").Output()
	require.NoError(l.t, err)
	require.NoError(l.t, json.Unmarshal(out, &list))
	var states []string
	for _, d := range list.Devices {
		states = append(states, d.State)
	}
	return strings.Join(states, " ")
}

func (l *lab) awaitStates(want string) {
	l.t.Helper()
	l.waitUntil("the devices are "+want, func() bool { return l.deviceStates() == want })
}

// job is a run whose script prints a line, and ends when its input does.
type job struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
	log *bufio.Reader
}

func (l *lab) startJob(on *cluster.Sidecar, script string, flags ...string) *job {
	l.t.Helper()
	j := &job{t: l.t, cmd: l.JobCommand(on, append(append([]string{"run", "--wait", "2m"}, flags...), "--", "bash", "-ec", script+"\ncat")...)}
	var err error
	j.in, err = j.cmd.StdinPipe()
	require.NoError(l.t, err)
	out, err := j.cmd.StdoutPipe()
	require.NoError(l.t, err)
	log, err := j.cmd.StderrPipe()
	require.NoError(l.t, err)
	j.out, j.log = bufio.NewReader(out), bufio.NewReader(log)
	require.NoError(l.t, j.cmd.Start())
	return j
}

// nextLine waits for the next line of the script.
func (j *job) nextLine() string {
	j.t.Helper()
	text, err := j.out.ReadString('\n')
	if err != nil {
		log, _ := io.ReadAll(j.log)
		require.NoError(j.t, err, "%s", log)
	}
	return strings.TrimSpace(text)
}

// awaitQueued returns the line in which the run says that it waits.
func (j *job) awaitQueued() string {
	j.t.Helper()
	text, err := j.log.ReadString('\n')
	require.NoError(j.t, err)
	require.Contains(j.t, text, "waiting up to")
	return text
}

func (j *job) finish() {
	j.t.Helper()
	require.NoError(j.t, j.in.Close())
	log, _ := io.ReadAll(j.log)
	require.NoError(j.t, j.cmd.Wait(), "%s", log)
}
