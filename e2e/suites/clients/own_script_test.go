package clients_test

import (
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// script is a command line that runs on one of the runners.
type script struct {
	*cluster.Process
	project *project
	runner  *cluster.Sidecar
	in      io.Closer
}

// pause is a command that prints "paused", and ends when the test calls closeInput.
const pause = `sh -c 'echo paused; cat'`

// startScript starts a script of deploy/jobs. Variables for it follow the command line.
func (p *project) startScript(runner int, line string, variables ...string) *script {
	p.t.Helper()
	theirIn, in, err := os.Pipe()
	require.NoError(p.t, err)
	defer theirIn.Close()
	s := &script{project: p, runner: p.runners[runner], in: in}
	env := slices.Concat(p.env, variables, []string{"FORGEYARD_SOCKET=" + s.runner.Socket, "SIDECAR_CA=" + p.sidecarCA(s.runner.Node), "TMPDIR=" + p.dir})
	s.Process, err = cluster.Start(cluster.Command{
		Name: "script",
		Path: "sh",
		Args: []string{"-c", `exec "$0"/` + line, p.jobs},
		Dir:  p.t.TempDir(),
		Prepare: func(cmd *exec.Cmd) {
			cmd.Dir = p.work
			cmd.Env = env
			cmd.Stdin = theirIn
		},
	})
	require.NoError(p.t, err)
	p.t.Cleanup(func() { in.Close(); s.Stop() })
	return s
}

func (s *script) output() string {
	text, _ := os.ReadFile(s.Log) // Start has made the file
	return string(text)
}

// waitUntil blocks until something is true, and fails if the script ends before.
func (s *script) waitUntil(what string, done func() bool) {
	t := s.project.t
	t.Helper()
	if !poll.Until(waitTimeout, 50*time.Millisecond, func() bool {
		ended, ok := isClosed(s.Gone()), done()
		if ended && !ok {
			t.Fatalf("the script has ended before %s:\n%s", what, s.output())
		}
		return ok
	}) {
		t.Fatalf("the script has not come to %s:\n%s", what, s.output())
	}
}

// waitForText blocks until the script has printed the text.
func (s *script) waitForText(text string) *script {
	s.project.t.Helper()
	s.waitUntil("printing "+text, func() bool { return strings.Contains(s.output(), text) })
	return s
}

// waitUntilQueued blocks until the script is in the queue of its scope.
func (s *script) waitUntilQueued() *script {
	s.project.t.Helper()
	return s.waitForText("forgeyard: waiting")
}

// closeInput ends the input of the script, and with it a pause.
func (s *script) closeInput() { s.in.Close() }

// requireExit lets the script proceed, checks its exit code, and returns its output.
func (s *script) requireExit(code int) string {
	t := s.project.t
	t.Helper()
	s.closeInput()
	s.waitUntil("its end", func() bool { return isClosed(s.Gone()) })
	got := 0
	if exit, ok := s.Err().(*exec.ExitError); ok {
		got = exit.ExitCode()
	}
	require.Equal(t, code, got, s.output())
	return s.output()
}

// lockOnly lets a script reach the proxy while its run is paused. The connections of a fenced one pass through that
// run, so they would wait, and show no refusal.
const lockOnly = "FORGEYARD_LOCK_ONLY=true"

// revokeLease takes the scope from the script. `forgeyard run` is paused first, so its command goes on
// as on a machine that has not noticed.
func (s *script) revokeLease(scope string) {
	t := s.project.t
	t.Helper()
	require.NoError(t, s.Pause())
	s.project.forceRelease(scope)
	local := s.runner.Local()
	defer local.Close()
	s.waitUntil("the loss of its lease", func() bool {
		status, err := local.Status(t.Context())
		return err == nil && slices.ContainsFunc(status.GetHolds(), func(h *pb.HoldEvent) bool { return h.GetState() == "lost" })
	})
}

// isRefused lets the script go on after revokeLease, until it prints the refusal and fails. The exit code
// is 115 or that of the command, whichever end `forgeyard run` notices first.
func (s *script) isRefused(refusal string) {
	t := s.project.t
	t.Helper()
	s.closeInput()
	s.waitForText(refusal)
	require.NoError(t, s.Resume())
	s.waitUntil("its end", func() bool { return isClosed(s.Gone()) })
	require.Error(t, s.Err(), s.output())
}
