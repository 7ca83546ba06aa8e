//go:build unix

package via

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"
)

// group is the process group that the command leads. It uses only POSIX, so that Linux tests what macOS runs.
type group struct {
	id  int
	say func(format string, args ...any)

	guard     *exec.Cmd
	deadlines *os.File // the standard input of the guard

	reported  chan groupEvent
	hasExited atomic.Bool // the command itself
	isReaped  atomic.Bool // no child of this process is left in the group, and each event was received

	terminal terminal
}

func startGroup(command, env []string, deadline time.Duration, say func(string, ...any)) (processGroup, error) {
	adoptOrphans()
	leader, start, err := startWaitingHelper(0, command, env)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", command[0], err)
	}
	defer start.Close()
	g := &group{id: leader, say: say, reported: make(chan groupEvent)}
	if err := g.startGuard(); err != nil {
		return nil, fmt.Errorf("start the guard of %s: %w", command[0], err)
	}
	g.setDeadline(deadline)
	go g.reap()
	_, _ = start.Write([]byte{1}) // reap reports a helper that has died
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
	pid, err := syscall.ForkExec(self, append([]string{self, startHelper}, command...), &syscall.ProcAttr{
		Env:   env,
		Files: []uintptr{0, 1, 2, read.Fd()},
		Sys:   &syscall.SysProcAttr{Setpgid: true, Pgid: group},
	})
	if err != nil {
		write.Close()
		return 0, nil, err
	}
	return pid, write, nil
}

func (g *group) startGuard() error {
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
	g.guard = exec.Command(self, guardHelper, strconv.Itoa(g.id))
	g.guard.Stdin = read
	g.guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return g.guard.Start()
}

// reap waits for the children of this process in the group: the command, the listener, and on Linux the orphans.
func (g *group) reap() {
	defer g.isReaped.Store(true)
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-g.id, &status, syscall.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return
		case status.Stopped():
			g.handleStop(pid, status.StopSignal())
		case pid == g.id:
			g.hasExited.Store(true)
			g.reported <- describeExit(status)
		case int64(pid) == g.terminal.listenerPID.Load() && describeExit(status).code == exitInterrupted:
			g.reported <- groupEvent{isInterrupt: true}
		}
	}
}

func describeExit(status syscall.WaitStatus) groupEvent {
	code := status.ExitStatus()
	if status.Signaled() {
		code = exitOfSignal + int(status.Signal())
	}
	return groupEvent{code: code, ownCode: code}
}

func (g *group) events() <-chan groupEvent { return g.reported }

// signal also continues the group, because a stopped process handles no signal.
func (g *group) signal(s os.Signal) {
	signalGroup(g.id, s.(syscall.Signal))
	signalGroup(g.id, syscall.SIGCONT)
}

func (g *group) setDeadline(at time.Duration) {
	_ = g.deadlines.SetWriteDeadline(time.Now().Add(checkInterval)) // a stopped guard must not stop this process
	_, _ = fmt.Fprintln(g.deadlines, int64(at))                     // without a guard, this process still keeps the deadline
}

func (g *group) poll() bool {
	g.passTerminal()
	if !g.isReaped.Load() || !errors.Is(syscall.Kill(-g.id, 0), syscall.ESRCH) {
		return false
	}
	_ = g.guard.Process.Kill() // it may have ended at the deadline
	_ = g.guard.Wait()
	g.deadlines.Close()
	return true
}
