package clients_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

const scope = "acme/environment:prod"

// patient is a session that outlives the pauses of a busy machine.
var patient = cluster.Session{TTL: time.Minute, Interval: 2 * time.Second, UncertainAfter: 40 * time.Second, KillGrace: 5 * time.Second, Margin: 10 * time.Second}

// stack is an authority and a sidecar with one provider, named service.
type stack struct {
	*fixture.Stack
	site    *site
	sidecar *cluster.Sidecar
}

// newStack has the policy reconcile: one unknown outcome closes the scope, and the next job fails.
func newStack(s *site, provider map[string]any) *stack {
	t := s.t
	t.Helper()
	base := fixture.NewIn(t, s.dir)
	base.StartAuthority(cluster.Serving{
		Policy: map[string]any{
			"version": 1, "rules": []any{map[string]any{"match": "acme/*", "why": "clients", "on_unclean_end": "reconcile"}},
		},
		Timing: map[string]any{"lock_delay": "3s"},
	})
	ca := filepath.Join(s.dir, "sidecar-ca.pem")
	sidecar := base.StartSidecar(cluster.SidecarConfig{
		Node:    "runner-1",
		Session: patient,
		More:    map[string]any{"providers": []any{provider}, "proxy": map[string]any{"listen": "127.0.0.1:0", "ca_file": ca}},
	})
	s.setenv("SIDECAR_CA=" + ca)
	return &stack{Stack: base, site: s, sidecar: sidecar}
}

// job is a `forgeyard run` that holds the scope, and runs its script when it is told to.
type job struct {
	t     *testing.T
	stack *stack
	run   *cluster.Process
	epoch string
	in    io.WriteCloser
	out   *bufio.Reader
}

const (
	exitMark = "exit code of the script: "
	// twoPauses waits for a line before the script, and for the end of its input after it.
	twoPauses = `echo "$FORGEYARD_EPOCH"; read -r line; sh -ec "$1" </dev/null 2>&1; printf '\n` + exitMark + `%d\n' $?; read -r line; exit 0`
)

// startJob returns when the job holds the scope. It has a lock alone, so that only the proxy can refuse its client.
// Under the fence of a paused run, the client would get no connection at all.
func (s *stack) startJob(t *testing.T, script string) *job {
	t.Helper()
	theirIn, in, err := os.Pipe()
	require.NoError(t, err)
	defer theirIn.Close()
	out, theirOut, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { in.Close(); out.Close() })
	require.NoError(t, out.SetReadDeadline(time.Now().Add(waitTimeout)))
	logs := t.TempDir()
	run, err := cluster.Start(cluster.Command{
		Name: "run",
		Path: s.Forgeyard(),
		Dir:  logs,
		Args: []string{"run", "--lock-only", "--socket", s.sidecar.Socket, "--scope", scope, "--wait", waitTimeout.String(), "--", "sh", "-c", twoPauses, "sh", script},
		Prepare: func(cmd *exec.Cmd) {
			cmd.Dir = s.site.work
			cmd.Env = s.site.env
			cmd.Stdin = theirIn
			cmd.Stdout = theirOut
		},
	})
	theirOut.Close()
	require.NoError(t, err)
	j := &job{t: t, stack: s, run: run, in: in, out: bufio.NewReader(out)}
	t.Cleanup(j.stop)
	first, err := j.out.ReadString('\n')
	require.NoError(t, err, "the job did not start: %s", run.Tail())
	j.epoch = strings.TrimSpace(first)
	return j
}

// revokeLease takes the lease away. `forgeyard run` would end the script at once, so it is paused first.
func (j *job) revokeLease() {
	j.t.Helper()
	require.NoError(j.t, j.run.Pause())
	code, out := j.stack.RunAsOperator("concurrency", "force-release", scope, "--epoch", j.epoch, "--reason", "test", "--accept-unreconciled")
	require.Zero(j.t, code, out)
	local := j.stack.sidecar.Local()
	defer local.Close()
	require.Eventually(j.t, func() bool {
		status, err := local.Status(j.t.Context())
		return err == nil && slices.ContainsFunc(status.GetHolds(), func(h *pb.HoldEvent) bool { return h.GetState() == "lost" })
	}, waitTimeout, 5*time.Millisecond, "the sidecar does not learn of the loss")
}

// runScript runs the script, and returns its exit code and output.
func (j *job) runScript() (int, string) {
	j.t.Helper()
	_, err := io.WriteString(j.in, "\n")
	require.NoError(j.t, err)
	var printed strings.Builder
	for {
		line, err := j.out.ReadString('\n')
		require.NoError(j.t, err, "the script did not end:\n%s\n%s", &printed, j.run.Tail())
		if number, ok := strings.CutPrefix(line, exitMark); ok {
			code, err := strconv.Atoi(strings.TrimSpace(number))
			require.NoError(j.t, err)
			return code, printed.String()
		}
		printed.WriteString(line)
	}
}

// release lets a job that holds its lease end.
func (j *job) release() {
	j.t.Helper()
	require.NoError(j.t, j.in.Close())
	require.NoError(j.t, j.wait(), j.run.Tail())
}

// learnOfLoss wakes `forgeyard run`, which ends the job.
func (j *job) learnOfLoss() {
	j.t.Helper()
	require.NoError(j.t, j.run.Resume())
	require.EqualError(j.t, j.wait(), "exit status 115", j.run.Tail())
}

func (j *job) wait() error {
	j.t.Helper()
	select {
	case <-j.run.Gone():
	case <-time.After(waitTimeout):
		j.t.Fatalf("the job does not end:\n%s", j.run.Tail())
	}
	return j.run.Err()
}

// stop ends a job that a failed test has left.
func (j *job) stop() { j.run.Stop() }
