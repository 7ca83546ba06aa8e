package scenario_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// freezableRun is a `forgeyard run` that can stand still together with its sidecar, as
// on a suspended machine. Its command can wake up before what would end it.
type freezableRun struct {
	t       *testing.T
	node    *cluster.Sidecar
	run     *exec.Cmd
	command int // its pid
	frozen  []int
	in      io.WriteCloser
	out     *bufio.Scanner
}

// startFreezableRun runs a script of the shell under a scope and returns when it has begun.
func (b *bench) startFreezableRun(node *cluster.Sidecar, scope, script string, env ...string) *freezableRun {
	b.t.Helper()
	run := exec.Command(b.Forgeyard(),
		"run", "--socket", node.Socket, "--scope", scope, "--wait", "1m", "--", "sh", "-c", "echo pid $$; "+script)
	run.Env = append(os.Environ(), env...)
	return b.startFreezable(node, run)
}

// startOutside runs a script with the variables of a job, and not as its descendant, as a container
// engine does. Neither the run nor the sidecar can kill it.
func (b *bench) startOutside(of *freezableRun, script string) *freezableRun {
	b.t.Helper()
	env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", of.command))
	require.NoError(b.t, err)
	shell := exec.Command("sh", "-c", "echo pid $$; "+script)
	shell.Env = strings.FieldsFunc(string(env), func(r rune) bool { return r == 0 })
	return b.startFreezable(of.node, shell)
}

func (b *bench) startFreezable(node *cluster.Sidecar, run *exec.Cmd) *freezableRun {
	b.t.Helper()
	j := &freezableRun{t: b.t, node: node, run: run}
	in, err := j.run.StdinPipe()
	require.NoError(b.t, err)
	out, theirs, err := os.Pipe()
	require.NoError(b.t, err)
	b.t.Cleanup(func() { out.Close() })
	require.NoError(b.t, out.SetReadDeadline(time.Now().Add(3*waitTimeout)))
	j.in = in
	j.out = bufio.NewScanner(out)
	j.run.Stdout = theirs
	j.run.Stderr = theirs
	require.NoError(b.t, j.run.Start())
	b.t.Cleanup(func() { // what is paused ends nothing, nor itself
		j.thawProcess(j.run.Process.Pid)
		for _, pid := range j.frozen { // whose parent may have ended first
			_ = syscall.Kill(pid, syscall.SIGCONT)
		}
		_ = j.run.Process.Kill()
		_ = j.run.Wait()
	})
	require.NoError(b.t, theirs.Close())
	_, pid, _ := strings.Cut(j.waitForLine("pid "), "pid ")
	j.command, err = strconv.Atoi(pid)
	require.NoError(b.t, err)
	return j
}

// waitForLine waits for a line that has the text in it.
func (j *freezableRun) waitForLine(text string) string {
	j.t.Helper()
	var heard []string
	for j.out.Scan() {
		if strings.Contains(j.out.Text(), text) {
			return j.out.Text()
		}
		heard = append(heard, j.out.Text())
	}
	require.FailNow(j.t, "never said "+text, "%v\n%s", j.out.Err(), strings.Join(heard, "\n"))
	return ""
}

// waitForExit waits for the end of the run, and returns its exit code and what it said.
func (j *freezableRun) waitForExit() (int, string) {
	j.t.Helper()
	require.NoError(j.t, j.in.Close())
	var heard []string
	for j.out.Scan() {
		heard = append(heard, j.out.Text())
	}
	require.NoError(j.t, j.out.Err())
	_ = j.run.Wait() // the code says it
	return j.run.ProcessState.ExitCode(), strings.Join(heard, "\n")
}

// freeze stops the sidecar, the run and its command, from the top down: who watches
// somebody is paused before him.
func (j *freezableRun) freeze() {
	j.t.Helper()
	require.NoError(j.t, j.node.Pause())
	j.frozen = processTree(j.run.Process.Pid)
	for _, pid := range j.frozen {
		require.NoError(j.t, syscall.Kill(pid, syscall.SIGSTOP))
		require.Eventually(j.t, func() bool {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			return err == nil && strings.Contains(string(stat), ") T ")
		}, waitTimeout, time.Millisecond)
	}
}

// thawProcess continues a process and what it has started.
func (j *freezableRun) thawProcess(pid int) {
	for _, pid := range processTree(pid) {
		_ = syscall.Kill(pid, syscall.SIGCONT) // it may have ended
	}
}

// processTree is a process, its children, and theirs.
func processTree(pid int) []int {
	all := []int{pid}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is well formed
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // the thread has ended
		}
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				all = append(all, processTree(child)...)
			}
		}
	}
	return all
}
