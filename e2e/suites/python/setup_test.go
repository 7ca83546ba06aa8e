package python_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/pyclient"
	"github.com/forgeyard/concurrency/e2e/internal/short"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

const (
	debianPython = pyclient.DebianPython
	clientDir    = pyclient.Source
	board        = "acme/device:board-1"
	// waitTimeout bounds every wait of these tests.
	waitTimeout  = 2 * time.Minute
	pollInterval = 20 * time.Millisecond
)

var (
	scratch  string
	required = os.Getenv("CI") == "true"
	python   = sync.OnceValues(func() (string, error) { return pyclient.Install(scratch) })
	hasTools = sync.OnceValue(func() bool {
		return exec.Command(debianPython, "-c", "import venv, xdist, pip, wheel; import importlib.util as u; assert u.find_spec('setuptools')").Run() == nil
	})
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == goHolderArgument {
		if err := runGoHolder(os.Args[2]); err != nil {
			fmt.Println("end", err)
		}
		return
	}
	short.ExitIfSet()
	var err error
	scratch, err = os.MkdirTemp("", "forgeyard-python-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(scratch)
	fixture.Main(m)
}

func skipWithoutTools(t *testing.T) {
	t.Helper()
	if !hasTools() {
		require.False(t, required, "pytest, xdist, pip, setuptools or wheel is missing: run `make deps`")
		t.Skip("needs pytest, xdist, pip, setuptools and wheel for " + debianPython + ": `make deps` installs them")
	}
}

// stack is an authority, and a folder in which Python runs.
type stack struct {
	*fixture.Stack
	t       *testing.T
	python  string
	started int
}

// startStack serves devices with the policy on_unclean_end. The inventory has the board, and a pixel8 for each of phones.
func startStack(t *testing.T, onUncleanEnd string, phones ...string) *stack {
	t.Helper()
	return startStackWithRule(t, map[string]any{"match": "acme/device:*", "why": "test", "on_unclean_end": onUncleanEnd}, phones...)
}

func startStackWithRule(t *testing.T, rule map[string]any, phones ...string) *stack {
	t.Helper()
	skipWithoutTools(t)
	s := &stack{Stack: fixture.New(t), t: t}
	s.Env = nil
	var err error
	s.python, err = python()
	require.NoError(t, err)
	require.NoError(t, os.CopyFS(s.Dir, os.DirFS("testdata")))
	devices := []any{map[string]any{"scope": board, "labels": map[string]any{"model": "imx8", "port": 4001}}}
	for _, name := range phones {
		devices = append(devices, map[string]any{"scope": "acme/device:" + name, "labels": map[string]any{"model": "pixel8", "serial": name}})
	}
	s.StartAuthority(cluster.Serving{
		// The valid scopes allow the device names that the inventory lacks.
		Policy: map[string]any{"version": 1, "rules": []any{rule}, "scopes": []string{"acme/*"}},
		Timing: map[string]any{"lock_delay": "3s"},
		More:   map[string]any{"devices": devices},
	})
	return s
}

func (s *stack) startSidecar(c cluster.SidecarConfig) *cluster.Sidecar {
	s.t.Helper()
	if c.Session == (cluster.Session{}) {
		c.Session = cluster.LongSession()
	}
	return s.StartSidecar(c)
}

func (s *stack) forceRelease(epoch, reason string) {
	s.t.Helper()
	s.MustRun("force-release", board, "--epoch", epoch, "--reason", reason)
}

// awaitQueued waits until the sidecar has a request at this queue position.
func (s *stack) awaitQueued(on *cluster.Sidecar, position int32) (queued *pb.HoldEvent) {
	s.t.Helper()
	local := on.Local()
	defer local.Close()
	require.True(s.t, poll.Until(waitTimeout, pollInterval, func() bool {
		status, err := local.Status(s.t.Context())
		require.NoError(s.t, err)
		for _, h := range status.GetHolds() {
			if h.GetPosition() == position {
				queued = h
			}
		}
		return queued != nil
	}), "no request waits at position %d", position)
	return queued
}

// program is a process that uses a client.
type program struct {
	*cluster.Process
	t     *testing.T
	input io.WriteCloser
	read  map[string]int // how many lines with each first word were returned
}

// startPython runs Python with the client. Do not pass -v to pytest together with -n. pytest-xdist before 3.6
// then asks each worker for its version first. If that call still has the main thread, the tests run in another.
func (s *stack) startPython(socket string, args ...string) *program {
	s.t.Helper()
	return s.startProgram(socket, s.python, args...)
}

func (s *stack) startProgram(socket, path string, args ...string) *program {
	s.t.Helper()
	s.started++
	p := &program{t: s.t, read: map[string]int{}}
	var inputErr, err error
	p.Process, err = cluster.Start(cluster.Command{
		Name: fmt.Sprint(filepath.Base(path), "-", s.started),
		Path: path,
		Args: args,
		Dir:  s.Dir,
		Prepare: func(cmd *exec.Cmd) {
			cmd.Dir, cmd.Env = s.Dir, []string{"FORGEYARD_SOCKET=" + socket, "PATH=" + s.Bin, "COLUMNS=200"}
			p.input, inputErr = cmd.StdinPipe()
		},
	})
	require.NoError(s.t, err)
	require.NoError(s.t, inputErr)
	s.t.Cleanup(func() { _ = p.Kill() })
	return p
}

// arguments are those of forgeyard.hold.
type arguments = map[string]any

// startHolder runs testdata/holder.py. Every warning, such as that of a socket left open, is an error.
func (s *stack) startHolder(socket string, a arguments) *program {
	s.t.Helper()
	text, err := json.Marshal(a)
	require.NoError(s.t, err)
	return s.startPython(socket, "-W", "error", "-W", "ignore:This process:DeprecationWarning", "holder.py", string(text))
}

func (p *program) output() string {
	p.t.Helper()
	text, err := os.ReadFile(p.Log)
	require.NoError(p.t, err)
	return string(text)
}

// waitForLine waits for the next line that begins with a word, and returns the rest of it.
func (p *program) waitForLine(word string) string {
	p.t.Helper()
	pattern := regexp.MustCompile(`(?m)^` + word + ` (.*)\n`)
	var lines [][]string
	poll.Until(waitTimeout, pollInterval, func() bool {
		ended := p.hasEnded()
		lines = pattern.FindAllStringSubmatch(p.output(), -1)
		return ended || len(lines) > p.read[word]
	})
	require.Greater(p.t, len(lines), p.read[word], "no line begins with %q:\n%s", word, p.output())
	p.read[word]++
	return lines[p.read[word]-1][1]
}

func (p *program) hasEnded() bool {
	select {
	case <-p.Gone():
		return true
	default:
		return false
	}
}

func (p *program) sendCommand(command string) {
	p.t.Helper()
	_, err := io.WriteString(p.input, command+"\n")
	require.NoError(p.t, err, p.output())
}

// runCommand runs a command of holder.py, and returns its result.
func (p *program) runCommand(command string) string {
	p.t.Helper()
	p.sendCommand(command)
	return p.waitForLine(command)
}

// finish lets holder.py leave its with block, and returns how that ended.
func (p *program) finish() string {
	p.t.Helper()
	_ = p.input.Close() // closed already if the program has ended
	out := p.wait()
	require.NoError(p.t, p.Err(), out)
	require.NotContains(p.t, out, "Traceback")
	return p.waitForLine("end")
}

// wait returns the output of the program once it has ended. That must contain no hold key.
func (p *program) wait() string {
	p.t.Helper()
	require.True(p.t, poll.Until(waitTimeout, pollInterval, p.hasEnded), "it has not ended:\n%s", p.output())
	require.NotRegexp(p.t, `\b[0-9a-f]{32}\b`, p.output())
	return p.output()
}
