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

func (q *queue) runs(node int, outer string, flags ...string) *command {
	q.t.Helper()
	return q.b.runs(q.nodes[node], outer, "$FORGEYARD_LINEAGE", flags...)
}

// runs starts a command that says "started" and these variables. outer is the lineage of the run around
// it, and after a space its hold key.
func (b *bench) runs(on *cluster.Sidecar, outer, variables string, flags ...string) *command {
	b.t.Helper()
	c := &command{t: b.t, status: filepath.Join(b.t.TempDir(), "status.json")}
	args := append([]string{"run", "--socket", on.Socket, "--status-file", c.status}, flags...)
	c.cmd = exec.CommandContext(b.t.Context(), filepath.Join(b.opts.Bin, "forgeyard"), append(args, "--", "sh", "-c", "echo started "+variables+"; cat")...)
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

// started waits for the command, and returns the operation that it belongs to.
func (c *command) started() string {
	c.t.Helper()
	require.True(c.t, c.out.Scan(), "never started")
	return strings.TrimPrefix(c.out.Text(), "started ")
}

// ends lets the command end, or waits for the end of a run that has none.
func (c *command) ends(code int) string {
	c.t.Helper()
	require.NoError(c.t, c.in.Close())
	for c.out.Scan() {
	}
	_ = c.cmd.Wait() // the code says it
	require.Equal(c.t, code, c.cmd.ProcessState.ExitCode(), c.errs.String())
	return c.errs.String()
}

// request waits until the run is in the queue: its name there.
func (c *command) request() string {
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
	outer := q.b.runs(q.nodes[0], "", "$FORGEYARD_LINEAGE $FORGEYARD_HOLD_KEY", "--scope", "acme/environment:prod")
	variables := outer.started()
	operation, _, _ := strings.Cut(variables, " ")
	inner := q.runs(0, variables, "--scope", "acme/environment:prod", "--scope", "acme/test-account:qa")
	require.Regexp(t, "^"+operation+"/", inner.started())
	require.Contains(t, q.runs(1, operation, "--scope", "acme/environment:prod", "--wait", "1h").ends(117), "self-deadlock")
	require.Contains(t, q.runs(0, operation, "--scope", "acme/test-account:qa").ends(113), "acme/test-account:qa is held by run:sh-")
	inner.ends(0)
	outer.ends(0)
}

// TestRunsWaitAndMakeWay as their flags say.
func TestRunsWaitAndMakeWay(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	group, prod := "acme/workflow-group:shop", "acme/environment:prod"
	older := q.runs(0, "", "--scope", group, "--ordinal", "7")
	older.started()
	newer := q.runs(1, "", "--scope", group, "--scope", prod, "--mode", "cancel-previous", "--wait", "1m", "--ordinal", "8", "--hand-on-to", "@"+older.status+".next")
	newer.started()
	require.Contains(t, older.ends(114), "was superseded by run:sh-")

	stranger := q.runs(0, "", "--scope", group, "--wait", "1m")
	stranger.request()
	next := q.runs(0, "", "--scope", group, "--wait", "1m")
	require.NoError(t, os.WriteFile(older.status+".next", []byte(next.request()), 0o600))
	newer.ends(0)
	next.started()
	require.Contains(t, q.runs(1, "", "--scope", group, "--ordinal", "7", "--wait", "1m").ends(117), "outdated")
	next.ends(0)
	stranger.started()
	stranger.ends(0)
}

// TestFC107_RunsInsideTwoRunsThatWantWhatTheOtherHolds: the second is refused at
// once, and the first gets his turn.
func TestFC107_RunsInsideTwoRunsThatWantWhatTheOtherHolds(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	one := q.runs(0, "", "--scope", "acme/environment:prod")
	two := q.runs(1, "", "--scope", "acme/environment:staging")
	inOne, inTwo := one.started(), two.started()
	waits := q.runs(0, inOne, "--scope", "acme/environment:staging", "--wait", "1h")
	waits.request()
	require.Contains(t, q.runs(1, inTwo, "--scope", "acme/environment:prod", "--wait", "1h").ends(117), "each of these would wait for the next: ")
	two.ends(0)
	waits.started()
	waits.ends(0)
	one.ends(0)
}
