package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// terminal is a pair of an operator's side and a program's side.
func terminal(t *testing.T) (user, program *os.File) {
	t.Helper()
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { user.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(user.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { program.Close() })
	return user, program
}

// onTerminal is a session of its own with a terminal.
type onTerminal struct {
	t        *testing.T
	cmd      *exec.Cmd
	keyboard *os.File
	screen   *bufio.Scanner
}

func startOnTerminal(t *testing.T, path string, args ...string) *onTerminal {
	t.Helper()
	exectest.SkipIfShort(t)
	user, side := terminal(t)
	o := &onTerminal{t: t, cmd: exec.Command(path, args...), keyboard: user, screen: bufio.NewScanner(user)}
	o.cmd.Env = append(os.Environ(), asProgram+"=1")
	o.cmd.Stdin = side
	o.cmd.Stdout = side
	o.cmd.Stderr = side
	o.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, o.cmd.Start())
	require.NoError(t, side.Close())
	late := time.AfterFunc(patience, func() { _ = o.cmd.Process.Kill() })
	t.Cleanup(func() {
		late.Stop()
		_ = o.cmd.Process.Kill() // it may have ended
		_ = o.cmd.Wait()         // or have been waited for
	})
	return o
}

func (o *onTerminal) types(keys string) {
	o.t.Helper()
	_, err := o.keyboard.WriteString(keys)
	require.NoError(o.t, err)
}

// see reads the screen up to a line with the text, and returns that line with all
// that was written over.
func (o *onTerminal) see(text string) string {
	o.t.Helper()
	for o.screen.Scan() {
		if strings.Contains(o.screen.Text(), text) {
			return o.screen.Text()
		}
	}
	require.FailNow(o.t, "the terminal closed", "before %q", text)
	return ""
}

func TestCommandHasTheTerminalAndCannotBeSuspendedUnderItsHold(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	o := startOnTerminal(t, self, "run", "--socket", s.Socket, "--scope", prod, "--",
		"sh", "-c", `trap 'echo got INT; exit 9' INT; read name; echo hello $name; while :; do sleep 1000 & wait; done`)
	o.types("sre01\n") // a background process would be stopped for reading
	o.see("hello sre01")
	o.types("\x1a\x03") // suspend, interrupt
	o.see("got INT")
	require.Error(t, o.cmd.Wait())
	require.Equal(t, 9, o.cmd.ProcessState.ExitCode())
}

func TestSuspend_IsUndoneForAProcessThatStopsAfterTheCommandHasEnded(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	const child = `stop() { kill $PPID; while kill -0 $1 2>/dev/null; do :; done; kill -TSTP $$; echo continued; exit; }
		trap "stop $1" INT; trap 'echo resumed' CONT; echo ready; while :; do :; done`
	o := startOnTerminal(t, self, "run", "--socket", s.Socket, "--scope", prod, "--", "sh", "-c", `sh -c "$1" sh $PPID; :`, "sh", child)
	o.see("ready")
	o.types("\x1a")
	o.see("resumed")
	o.types("\x03")
	o.see("continued")
	require.Error(t, o.cmd.Wait())
}

func TestRunInTheBackgroundLeavesTheTerminalToTheShell(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	o := startOnTerminal(t, "sh", "-m", "-c", `"$@" & read name; echo hello $name; wait $!; echo job $?; read name; echo bye $name`,
		"sh", self, "run", "--socket", s.Socket, "--scope", prod, "--", "sh", "-c", "echo works; exit 3")
	o.see("works")
	o.types("sre01\n")
	o.see("hello sre01")
	o.see("job 3")
	o.types("sre01\n")
	o.see("bye sre01")
	require.NoError(t, o.cmd.Wait())
}
