package scenario_test

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// command is a `forgeyard run` whose command says "started LINEAGE" and then waits
// for its standard input to end.
type command struct {
	t      *testing.T
	cmd    *exec.Cmd
	in     io.Closer
	out    *bufio.Scanner
	errs   strings.Builder
	status string
}

func (q *queue) startRun(node int, outer string, flags ...string) *command {
	q.t.Helper()
	return q.b.startRun(q.nodes[node], outer, "$FORGEYARD_LINEAGE", flags...)
}

// startRun starts a command that says "started" and these variables. outer is the lineage of the run around
// it, and after a space its hold key.
func (b *bench) startRun(on *cluster.Sidecar, outer, variables string, flags ...string) *command {
	b.t.Helper()
	c := &command{t: b.t, status: filepath.Join(b.t.TempDir(), "status.json")}
	args := append([]string{"run", "--socket", on.Socket, "--status-file", c.status}, flags...)
	c.cmd = b.Command(append(args, "--", "sh", "-c", "echo started "+variables+"; cat")...)
	lineage, key, _ := strings.Cut(outer, " ")
	c.cmd.Env, c.cmd.Stderr = append(os.Environ(), "FORGEYARD_LINEAGE="+lineage, "FORGEYARD_HOLD_KEY="+key), &c.errs
	in, err := c.cmd.StdinPipe()
	require.NoError(b.t, err)
	out, err := c.cmd.StdoutPipe()
	require.NoError(b.t, err)
	c.in, c.out = in, bufio.NewScanner(out)
	require.NoError(b.t, c.cmd.Start())
	return c
}

// waitUntilStarted waits for the command, and returns the operation that it belongs to.
func (c *command) waitUntilStarted() string {
	c.t.Helper()
	require.True(c.t, c.out.Scan(), "never started")
	return strings.TrimPrefix(c.out.Text(), "started ")
}

// requireExit lets the command end, or waits for the end of a run that has none.
func (c *command) requireExit(code int) string {
	c.t.Helper()
	require.NoError(c.t, c.in.Close())
	for c.out.Scan() {
	}
	_ = c.cmd.Wait() // the code says it
	require.Equal(c.t, code, c.cmd.ProcessState.ExitCode(), c.errs.String())
	return c.errs.String()
}

// waitUntilQueued waits until the run is in the queue: its name there.
func (c *command) waitUntilQueued() string {
	c.t.Helper()
	var s struct{ Request string }
	require.Eventually(c.t, func() bool {
		text, err := os.ReadFile(c.status)
		return err == nil && json.Unmarshal(text, &s) == nil && s.Request != ""
	}, waitTimeout, waitTimeout/10000)
	return s.Request
}

// TestFC33_RunsInsideARun share what it holds, are refused on another machine, and
// exclude each other.
func TestFC33_RunsInsideARun(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	outer := q.b.startRun(q.nodes[0], "", "$FORGEYARD_LINEAGE $FORGEYARD_HOLD_KEY", "--scope", "acme/environment:prod")
	variables := outer.waitUntilStarted()
	operation, _, _ := strings.Cut(variables, " ")
	inner := q.startRun(0, variables, "--scope", "acme/environment:prod", "--scope", "acme/test-account:qa")
	require.Regexp(t, "^"+operation+"/", inner.waitUntilStarted())
	require.Contains(t, q.startRun(1, operation, "--scope", "acme/environment:prod", "--wait", "1h").requireExit(117), "self-deadlock")
	require.Contains(t, q.startRun(0, operation, "--scope", "acme/test-account:qa").requireExit(113), "acme/test-account:qa is held by run:sh-")
	inner.requireExit(0)
	outer.requireExit(0)
}

// TestRunsWaitAndMakeWay as their flags say.
func TestRunsWaitAndMakeWay(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	group, prod := "acme/workflow-group:shop", "acme/environment:prod"
	older := q.startRun(0, "", "--scope", group, "--ordinal", "7")
	older.waitUntilStarted()
	newer := q.startRun(1, "", "--scope", group, "--scope", prod, "--mode", "cancel-previous", "--wait", "1m", "--ordinal", "8", "--hand-on-to", "@"+older.status+".next")
	newer.waitUntilStarted()
	require.Contains(t, older.requireExit(114), "was superseded by run:sh-")

	stranger := q.startRun(0, "", "--scope", group, "--wait", "1m")
	stranger.waitUntilQueued()
	next := q.startRun(0, "", "--scope", group, "--wait", "1m")
	require.NoError(t, os.WriteFile(older.status+".next", []byte(next.waitUntilQueued()), 0o600))
	newer.requireExit(0)
	next.waitUntilStarted()
	require.Contains(t, q.startRun(1, "", "--scope", group, "--ordinal", "7", "--wait", "1m").requireExit(117), "outdated")
	next.requireExit(0)
	stranger.waitUntilStarted()
	stranger.requireExit(0)
}

// TestFC107_RunsInsideTwoRunsThatWantWhatTheOtherHolds: the second is refused at
// once, and the first gets his turn.
func TestFC107_RunsInsideTwoRunsThatWantWhatTheOtherHolds(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	one := q.startRun(0, "", "--scope", "acme/environment:prod")
	two := q.startRun(1, "", "--scope", "acme/environment:staging")
	inOne, inTwo := one.waitUntilStarted(), two.waitUntilStarted()
	waits := q.startRun(0, inOne, "--scope", "acme/environment:staging", "--wait", "1h")
	waits.waitUntilQueued()
	require.Contains(t, q.startRun(1, inTwo, "--scope", "acme/environment:prod", "--wait", "1h").requireExit(117), "each of these would wait for the next: ")
	two.requireExit(0)
	waits.waitUntilStarted()
	waits.requireExit(0)
	one.requireExit(0)
}
