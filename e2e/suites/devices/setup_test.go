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
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/short"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

const waitTimeout = 2 * time.Minute

var (
	scratch  string
	programs = sync.OnceValues(func() (string, error) { return cluster.Programs(scratch) })
)

func TestMain(m *testing.M) {
	short.ExitIfSet()
	var err error
	scratch, err = os.MkdirTemp("", "forgeyard-devices-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(scratch)
	os.Exit(code)
}

// lab is an authority with an inventory.
type lab struct {
	t         *testing.T
	opts      cluster.Options
	authority *cluster.Authority
}

func startLab(t *testing.T, c cluster.Serving, devices ...map[string]any) *lab {
	t.Helper()
	bin, err := programs()
	require.NoError(t, err)
	l := &lab{t: t, opts: cluster.Options{Bin: bin, Dir: shortdir.NewForLogs(t)}}
	c.More, c.Timing = map[string]any{"devices": devices}, map[string]any{"lock_delay": "3s"}
	l.authority, err = cluster.ServeAuthority(t.Context(), l.opts, c)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.authority.Stop() })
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
	c.Cleaning = []cluster.Cleaning{{Match: "acme/device:*", Timeout: waitTimeout, Command: []string{
		"/bin/sh", "-c", `cd "$0" && echo "$FORGEYARD_LABEL_SERIAL" >>resets && ! test -e "broken-$FORGEYARD_LABEL_SERIAL"`, l.opts.Dir,
	}}}
	node, err := cluster.StartSidecar(l.t.Context(), l.opts, l.authority, c)
	require.NoError(l.t, err)
	l.t.Cleanup(func() { _ = node.Kill() })
	return node
}

func (l *lab) readResets() []string {
	text, _ := os.ReadFile(filepath.Join(l.opts.Dir, "resets")) // it is missing before the first one
	return strings.Fields(string(text))
}

func (l *lab) waitUntil(what string, holds func() bool) {
	l.t.Helper()
	require.True(l.t, poll.Until(waitTimeout, 20*time.Millisecond, holds), what)
}

// newCommand prepares forgeyard, on a node or as an operator.
func (l *lab) newCommand(on *cluster.Sidecar, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(l.t.Context(), filepath.Join(l.opts.Bin, "forgeyard"), args...)
	cmd.Env = []string{"PATH=" + l.opts.Bin + ":" + os.Getenv("PATH"), "HOME=" + l.opts.Dir, "FORGEYARD_CONFIG=" + l.authority.OperatorConfig}
	if on != nil {
		cmd.Env = append(cmd.Env, "FORGEYARD_SOCKET="+on.Socket)
	}
	return cmd
}

// runForgeyard returns the output of forgeyard, which must end with that code.
func (l *lab) runForgeyard(on *cluster.Sidecar, code int, args ...string) string {
	l.t.Helper()
	cmd := l.newCommand(on, args...)
	out, _ := cmd.CombinedOutput()
	require.Equal(l.t, code, cmd.ProcessState.ExitCode(), "%v: %s", args, out)
	return string(out)
}

// deviceStates returns those of the devices, in the order of their names.
func (l *lab) deviceStates() string {
	var list struct{ Devices []struct{ State string } }
	out, err := l.newCommand(nil, "devices", "-o", "json").Output()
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
	j := &job{t: l.t, cmd: l.newCommand(on, append(append([]string{"run", "--wait", "2m"}, flags...), "--", "bash", "-ec", script+"\ncat")...)}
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
