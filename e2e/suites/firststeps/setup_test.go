package firststeps_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

// waitTimeout bounds every wait of these tests.
const waitTimeout = time.Minute

// newcomer is a person with a home of his own, in an empty directory.
type newcomer struct {
	t       *testing.T
	dir     string
	home    string
	bin     string // has the programs
	environ []string
}

func newNewcomer(t *testing.T) *newcomer {
	t.Helper()
	if machine := defaultpath.Of(nil); machine.Socket("") != "" || machine.OperatorConfig() != "" {
		t.Skip("this machine has a sidecar or an authority of its own, which the programs find first")
	}
	bin := fixture.Programs(t)
	home := shortdir.New(t)
	runtime := t.TempDir()
	return &newcomer{
		t:    t,
		dir:  t.TempDir(),
		home: home,
		bin:  bin,
		environ: []string{
			"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + home, "XDG_RUNTIME_DIR=" + runtime, "XDG_STATE_HOME=",
			defaultpath.SocketVariable + "=", defaultpath.ConfigVariable + "=", "http_proxy=", "HTTP_PROXY=",
		},
	}
}

func (n *newcomer) setWorkDir(cmd *exec.Cmd) { cmd.Dir = n.dir }

// terminal is where a program runs until Ctrl-C.
type terminal struct {
	*cluster.Process
	t *testing.T
}

// openTerminal types a command into a terminal of its own, and waits for the command that it
// wants to be followed by: the first indented line that it prints.
func (n *newcomer) openTerminal(command string) (terminal, string) {
	n.t.Helper()
	s := n.startInTerminal(command)
	return s, s.waitForText(`(?m)^  (.*)\n`)
}

func (n *newcomer) startInTerminal(command string) terminal {
	n.t.Helper()
	log, err := os.MkdirTemp(n.t.TempDir(), "terminal")
	require.NoError(n.t, err)
	p, err := cluster.Start(cluster.Command{
		Name:    "screen",
		Path:    "sh",
		Args:    []string{"-c", "exec " + command},
		Env:     n.environ,
		Dir:     log,
		Prepare: n.setWorkDir,
	})
	require.NoError(n.t, err)
	n.t.Cleanup(func() { _ = p.Stop() }) // it may have ended
	return terminal{p, n.t}
}

// waitForText blocks until the screen matches a pattern, and returns the last group of the match.
func (s terminal) waitForText(pattern string) string {
	s.t.Helper()
	wanted := regexp.MustCompile(pattern)
	late, tick := time.After(waitTimeout), time.NewTicker(20*time.Millisecond)
	defer tick.Stop()
	for hasEnded := false; ; {
		text, err := os.ReadFile(s.Log)
		require.NoError(s.t, err)
		if match := wanted.FindStringSubmatch(string(text)); match != nil {
			return match[len(match)-1]
		}
		require.False(s.t, hasEnded, "it ended without %s\n%s", pattern, text)
		select {
		case <-tick.C:
		case <-s.Gone():
			hasEnded = true
		case <-late:
			require.FailNow(s.t, "it does not print "+pattern, s.Tail())
		}
	}
}

// interrupt presses Ctrl-C.
func (s terminal) interrupt() {
	s.t.Helper()
	require.NoError(s.t, s.Signal(syscall.SIGINT))
	require.NoError(s.t, s.waitForExit(), "it ends cleanly\n%s", s.Tail())
}

// waitForExit returns nil for exit code 0.
func (s terminal) waitForExit() error {
	s.t.Helper()
	select {
	case <-s.Gone():
	case <-time.After(waitTimeout):
		require.FailNow(s.t, "it goes on", s.Tail())
	}
	return s.Err()
}

// runCommand types a command and waits for its end.
func (n *newcomer) runCommand(command string) (code int, printed string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", command)
	cmd.WaitDelay = waitTimeout // a child of the shell may keep the output open
	cmd.Env, cmd.Dir = append(os.Environ(), n.environ...), n.dir
	out, err := cmd.CombinedOutput()
	require.NoError(n.t, ctx.Err(), "%s does not end\n%s", command, out)
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		require.NoError(n.t, err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// put is a request that has reached the service.
type put struct{ path, body, token string }

// service is what is deployed through. It answers 204, or the statuses in turn that it
// was told.
type service struct {
	url  string
	puts chan put
}

func startService(t *testing.T, statuses ...int) service {
	t.Helper()
	s := service{puts: make(chan put, 100)}
	answers := make(chan int, len(statuses))
	for _, status := range statuses {
		answers <- status
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // what did not arrive is missed by the test
		s.puts <- put{r.Method + " " + r.URL.Path, string(body), r.Header.Get("Fencing-Token")}
		select {
		case status := <-answers:
			w.WriteHeader(status)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}
