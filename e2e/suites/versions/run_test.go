package versions_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// user is a person or a job with the command of one version.
type user struct {
	t         *testing.T
	command   version
	authority *cluster.Authority
}

// tryCommand runs `forgeyard` to its end and returns what it printed.
func (u user) tryCommand(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(u.t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, u.command.forgeyard(), args...)
	cmd.Env = append(os.Environ(), "FORGEYARD_CONFIG="+u.authority.OperatorConfig)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// mustRun is tryCommand for what has to work.
func (u user) mustRun(args ...string) string {
	u.t.Helper()
	out, err := u.tryCommand(args...)
	require.NoError(u.t, err, "%s forgeyard %s: %s", u.command.name, strings.Join(args, " "), out)
	return out
}

// waitForWaiters blocks until so many requests wait for the scope.
func (u user) waitForWaiters(scope string, want int) {
	u.t.Helper()
	require.Eventually(u.t, func() bool {
		return strings.Count(u.mustRun("concurrency", "waiters", "--scope", scope), scope) == want
	}, waitTimeout, 50*time.Millisecond)
}

// job is a `forgeyard run` of a shell script. The script goes on past `read` when told to.
type job struct {
	t    *testing.T
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *bufio.Scanner
	pipe *os.File // that out reads
}

// startJob begins a run on a node and returns at once.
func (u user) startJob(node *cluster.Sidecar, scope, script string, flags ...string) *job {
	u.t.Helper()
	return u.startJobWithEnv(nil, node, scope, script, flags...)
}

// startJobWithEnv adds variables to the environment of the run.
func (u user) startJobWithEnv(env []string, node *cluster.Sidecar, scope, script string, flags ...string) *job {
	u.t.Helper()
	args := append([]string{"run", "--socket", node.Socket, "--scope", scope}, flags...)
	j := &job{t: u.t, cmd: exec.Command(u.command.forgeyard(), append(args, "--", "sh", "-ec", script)...)}
	j.cmd.Env = append(os.Environ(), env...)
	in, err := j.cmd.StdinPipe()
	require.NoError(u.t, err)
	out, theirs, err := os.Pipe()
	require.NoError(u.t, err)
	j.pipe = out
	j.in = in
	j.out = bufio.NewScanner(out)
	j.cmd.Stdout = theirs
	j.cmd.Stderr = theirs
	require.NoError(u.t, j.cmd.Start())
	u.t.Cleanup(func() {
		_ = j.cmd.Process.Kill() // it may have ended
		_ = j.cmd.Wait()
		out.Close()
	})
	require.NoError(u.t, theirs.Close())
	return j
}

// startReadTimeout bounds one wait for output. The job itself may live as long as its test.
func (j *job) startReadTimeout() {
	j.t.Helper()
	require.NoError(j.t, j.pipe.SetReadDeadline(time.Now().Add(3*waitTimeout)))
}

// waitForLine waits for a line that begins with the text, and returns the rest of it.
func (j *job) waitForLine(text string) string {
	j.t.Helper()
	j.startReadTimeout()
	var heard []string
	for j.out.Scan() {
		if rest, ok := strings.CutPrefix(j.out.Text(), text); ok {
			return strings.TrimSpace(rest)
		}
		heard = append(heard, j.out.Text())
	}
	require.FailNow(j.t, "never said "+text, "%v\n%s", j.out.Err(), strings.Join(heard, "\n"))
	return ""
}

// goesOn ends a `read` of the script, with this line.
func (j *job) goesOn(line string) {
	j.t.Helper()
	_, err := fmt.Fprintln(j.in, line)
	require.NoError(j.t, err)
}

// wait waits for the end of the run, and returns its exit code and what it said last.
func (j *job) wait() (code int, said string) {
	j.t.Helper()
	j.startReadTimeout()
	var heard []string
	for j.out.Scan() {
		heard = append(heard, j.out.Text())
	}
	require.NoError(j.t, j.out.Err())
	_ = j.cmd.Wait() // the code says it
	return j.cmd.ProcessState.ExitCode(), strings.Join(heard, "\n")
}

// requireExit is wait for a run that must exit with this code.
func (j *job) requireExit(want int) string {
	j.t.Helper()
	code, said := j.wait()
	require.Equal(j.t, want, code, said)
	return said
}
