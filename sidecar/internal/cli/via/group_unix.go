//go:build unix

package via

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// group is the process group that the command leads. It uses only POSIX, so that Linux tests what macOS runs.
type group struct {
	id  int
	say func(format string, args ...any)

	watchdog  *exec.Cmd
	deadlines *os.File // the standard input of the watchdog

	state    groupState
	terminal terminal
}

func startGroup(command, env []string, deadline time.Duration, say func(string, ...any)) (processGroup, error) {
	adoptOrphans()
	leader, start, err := startWaitingHelper(0, command, env)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", command[0], err)
	}
	defer start.Close()
	g := &group{id: leader, say: say}
	if err := g.startWatchdog(); err != nil {
		return nil, fmt.Errorf("start the watchdog of %s: %w", command[0], err)
	}
	g.setDeadline(deadline)
	_, _ = start.Write([]byte{1}) // poll reports a helper that has died
	return g, nil
}

// startWaitingHelper starts the start helper in a process group, or in a new one. It returns its pid and its pipe.
func startWaitingHelper(group int, command, env []string) (int, *os.File, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, nil, err
	}
	read, write, err := os.Pipe()
	if err != nil {
		return 0, nil, err
	}
	defer read.Close()
	fd := read.Fd()                           // it keeps its number, so that it replaces no descriptor which the command inherits
	_, _ = unix.FcntlInt(fd, unix.F_SETFD, 0) // it is open
	pid, err := syscall.ForkExec(self, append([]string{self, startHelper, fmt.Sprint(fd)}, command...), &syscall.ProcAttr{
		Env:   env,
		Files: []uintptr{0, 1, 2},
		Sys:   &syscall.SysProcAttr{Setpgid: true, Pgid: group},
	})
	if err != nil {
		write.Close()
		return 0, nil, err
	}
	return pid, write, nil
}

func (g *group) startWatchdog() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	read, write, err := os.Pipe()
	if err != nil {
		return err
	}
	defer read.Close()
	g.deadlines = write
	g.watchdog = exec.Command(self, watchdogHelper, strconv.Itoa(g.id))
	g.watchdog.Stdin = read
	g.watchdog.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return g.watchdog.Start()
}

// reap takes the news of the children that wait4 selects by pid: the command, the listener, and on Linux the orphans.
func (g *group) reap(pid int) {
	for {
		var status syscall.WaitStatus
		child, _ := syscall.Wait4(pid, &status, syscall.WNOHANG|syscall.WUNTRACED, nil) // an error says that there is none
		switch {
		case child <= 0:
			return
		case status.Stopped():
			g.handleStop(status.StopSignal())
		case child == g.id:
			g.state.hasExited = true
			g.state.code = shell.ExitCode(status)
			g.state.ownCode = g.state.code
		case child == g.terminal.listenerPID && shell.ExitCode(status) == exitInterrupted:
			g.state.wasInterrupted = true
		}
	}
}

// signal also continues the group, because a stopped process handles no signal.
func (g *group) signal(s os.Signal) {
	signalGroup(g.id, s.(syscall.Signal))
	signalGroup(g.id, syscall.SIGCONT)
}

func (g *group) setDeadline(at time.Duration) {
	_ = g.deadlines.SetWriteDeadline(time.Now().Add(checkInterval)) // a stopped watchdog must not stop this process
	_, _ = fmt.Fprintln(g.deadlines, int64(at))                     // without a watchdog, this process still keeps the deadline
}

func (g *group) poll() groupState {
	g.reap(g.id) // also if it has left its group
	g.reap(-g.id)
	g.passTerminal()
	err := syscall.Kill(-g.id, 0)
	g.state.mayBeZombies = err == nil
	g.state.isEmpty = errors.Is(err, syscall.ESRCH)
	return g.state
}

func (g *group) close() {
	_ = g.watchdog.Process.Kill() // it may have ended at the deadline
	_ = g.watchdog.Wait()
	g.deadlines.Close()
}
