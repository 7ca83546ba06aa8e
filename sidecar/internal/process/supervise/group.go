package supervise

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// Spec is what to run.
type Spec struct {
	Path  string   // of the program; empty: found by Args[0]
	Args  []string // program and arguments
	Env   []string
	Files []*os.File // standard input, output, error
	// InheritedFD is a descriptor that Inner and Watch keep open until they end; the command does not
	// get it. Zero means none. A reader at its other end notices the end of the last supervisor.
	// Inner has it under the same number, so that the command gets all others of the caller.
	InheritedFD uintptr
	// SameGroup leaves the command in this process' group.
	SameGroup bool
	// Terminal lends the terminal of this process to the command, and keeps it from stopping either.
	Terminal bool
	// Inner says that the command is an Inner supervisor: it gets TERM when this process dies, and
	// keeps running while its command is frozen.
	Inner bool
	// InnerPrefix begins the command line of each Inner supervisor. By it this process finds one around itself, which
	// it can ask for the terminal.
	InnerPrefix string
	// Watcher is a program with arguments that make it call Watch; a directory is
	// added to them. It is found as the command is. With it the command runs in a
	// cgroup, where one can be made.
	Watcher []string
	// WatcherPath is the file of that program, if it is not Path.
	WatcherPath string
	// AddNamespaces makes the command start in namespaces of its own. It may be nil.
	AddNamespaces func(*syscall.SysProcAttr)
	// PrepareThread runs on the thread that then starts the command. It may be nil.
	PrepareThread func() error
	// BeforeStart runs on that thread when it is prepared. It may be nil.
	BeforeStart func()
	// ListHelpers returns the children that this process has started for a process of the command. That process
	// passes its signals on to them. It may be nil.
	ListHelpers func() []int
}

// Group is a running command with everything that it started.
type Group struct {
	pid   int
	inner bool
	// group is the process group of the command.
	group  int
	cgroup *cgroup
	// noCgroup says why the command has no cgroup.
	noCgroup   error
	reaped     chan struct{}
	done       chan struct{}
	background chan struct{}
	interrupts chan os.Signal
	// told has the programs that were told to end, by pid.
	told map[int]string
	// terminated is true once Terminate was called.
	terminated  bool
	listHelpers func() []int

	mu sync.Mutex
	// watcher is the pid of the process that watches over the cgroup.
	watcher int
	// earlier has the children from before the command, which do not belong to it.
	earlier  []int
	status   unix.WaitStatus
	terminal terminal
	// frozen is true while signals have paused the processes.
	frozen bool
	// exited is closed when the command itself has ended.
	exited chan struct{}
}

// Between two rounds of killing: new children may have been forked in the
// first, and what another user runs does not end for us.
const (
	firstKillPause   = 5 * time.Millisecond
	longestKillPause = 500 * time.Millisecond
)

func Start(s Spec) (*Group, error) {
	path := s.Path
	if path == "" {
		var err error
		if path, err = exec.LookPath(s.Args[0]); err != nil {
			return nil, fmt.Errorf("start %s: %w", s.Args[0], err)
		}
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("become reaper: %w", err)
	}
	g := &Group{inner: s.Inner, reaped: make(chan struct{}, 1), done: make(chan struct{}), exited: make(chan struct{})}
	g.told = map[int]string{}
	g.listHelpers = s.ListHelpers
	if s.Inner {
		g.interrupts = make(chan os.Signal, 1)
		signal.Notify(g.interrupts, interruptNotice)
	}
	g.earlier = listExistingChildren()
	g.terminal, g.background = openTerminal(s), make(chan struct{}, 1)
	started := make(chan error, 1)
	go g.startAndReap(path, s, started)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", s.Args[0], err)
	}
	return g, nil
}

// startAndReap starts the command and reaps until nothing is left. It keeps its thread:
// the kernel's death signal fires when the thread that forked ends.
func (g *Group) startAndReap(path string, s Spec, started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if !s.Inner { // an inner supervisor may need the profile for its namespaces
		apparmor.LeaveProfile()
	}
	if s.PrepareThread != nil {
		if err := s.PrepareThread(); err != nil {
			started <- err
			return
		}
	}
	if s.BeforeStart != nil {
		s.BeforeStart()
	}
	attr := &syscall.ProcAttr{Env: s.Env, Sys: g.buildSysProcAttr(s)}
	for _, f := range s.Files {
		attr.Files = append(attr.Files, f.Fd())
	}
	err := g.makeCgroup(s)
	if s.Inner && s.InheritedFD != 0 { // no other process is started meanwhile
		_, _ = unix.FcntlInt(s.InheritedFD, unix.F_SETFD, 0) // it is open
		defer unix.CloseOnExec(int(s.InheritedFD))
	}
	ignoreAgain := catchTerminalSignals()
	if err == nil {
		attr.Sys.UseCgroupFD, attr.Sys.CgroupFD = true, int(g.cgroup.locked.Fd())
		g.pid, err = syscall.ForkExec(path, s.Args, attr)
	}
	if err != nil { // also when the group cannot be entered: threaded, or no clone3 here
		g.continueWithoutCgroup(err)
		attr.Sys.UseCgroupFD = false
		g.pid, err = syscall.ForkExec(path, s.Args, attr)
	}
	ignoreAgain()
	g.group = cmp.Or(g.group, g.pid)
	if s.Terminal && err == nil {
		g.handleTerminalSignals()
	}
	started <- err
	if err == nil {
		g.reapAll()
	}
}

func (g *Group) buildSysProcAttr(s Spec) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setpgid: !s.SameGroup, Pdeathsig: syscall.SIGKILL}
	if s.Inner {
		attr.Pdeathsig = syscall.SIGTERM
	}
	if s.AddNamespaces != nil {
		s.AddNamespaces(attr)
	}
	if s.SameGroup {
		g.group = unix.Getpgrp()
	} else if g.terminal.lent {
		attr.Foreground, attr.Ctty = true, g.terminal.fd
	}
	return attr
}

func (g *Group) reapAll() {
	defer close(g.done)
	defer signal.Stop(g.interrupts)
	for g.reapOne() {
	}
	if g.cgroup != nil {
		g.cgroup.awaitEmpty()
		g.cgroup.remove()
	}
}

// reapOne waits for one child. It returns false when no child of the command is left.
func (g *Group) reapOne() bool {
	var status unix.WaitStatus
	pid, err := unix.Wait4(-1, &status, unix.WUNTRACED, nil)
	switch {
	case err != nil:
		return errors.Is(err, unix.EINTR) // else ECHILD
	case status.Stopped():
		g.handleChildStop(pid, status.StopSignal())
		return true
	}
	g.handleChildExit(pid, status)
	select {
	case g.reaped <- struct{}{}:
	default:
	}
	return !g.hasOnlyEarlierChildren()
}

// hasOnlyEarlierChildren reports whether all children are from before the command. The result is
// exact: each process of the command is below a child, which stays in /proc until the caller reaps it.
func (g *Group) hasOnlyEarlierChildren() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.exited:
		return len(g.earlier) > 0 && g.watcher == 0 && hasOnlyChildren(g.earlier...)
	default:
		return false
	}
}

// handleChildExit notes the end of a child. When the command has ended and the watcher is
// the last one, it has nothing left to watch over.
func (g *Group) handleChildExit(pid int, status unix.WaitStatus) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.earlier = slices.DeleteFunc(g.earlier, func(child int) bool { return child == pid }) // its number is free again
	switch pid {
	case g.pid:
		g.status = status
		g.takeTerminalLocked()
		close(g.exited)
	case g.watcher:
		g.watcher = 0
	}
	select {
	case <-g.exited:
		if g.watcher != 0 && hasOnlyChildren(append([]int{g.watcher}, g.earlier...)...) {
			_ = unix.Kill(g.watcher, unix.SIGKILL) // it may have ended
		}
	default:
	}
}

func (g *Group) remainingPIDsLocked() []int {
	return slices.DeleteFunc(observe.ListDescendants(os.Getpid(), g.earlier), func(pid int) bool { return pid == g.watcher })
}

// Exited is closed when the command itself has ended.
func (g *Group) Exited() <-chan struct{} { return g.exited }

// Done is closed when the command and everything that it left has ended.
func (g *Group) Done() <-chan struct{} { return g.done }

// Code is the command's exit code, 128+n when signal n ended it. Call it after
// Exited.
func (g *Group) Code() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return shell.ExitCode(syscall.WaitStatus(g.status))
}

// Interrupted reports whether INT itself has ended the command. Call it after Exited.
func (g *Group) Interrupted() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.status.Signal() == syscall.SIGINT
}

// Interrupts receives a value when the process group of the command gets INT. Ctrl-C does not reach this
// process while the command has the terminal.
func (g *Group) Interrupts() <-chan os.Signal { return g.interrupts }

// Signal sends sig to every descendant.
func (g *Group) Signal(sig syscall.Signal) {
	sendSignal(sig, g.RemainingPIDs()...)
}

// Forward sends a signal that this process got to the command's group alone,
// as a terminal would.
func (g *Group) Forward(sig syscall.Signal) {
	g.mu.Lock()
	g.terminal.forwarded = g.terminal.forwarded || sig == syscall.SIGINT
	g.mu.Unlock()
	sendSignal(sig, -g.group)
	if sig != syscall.SIGWINCH {
		g.resumeIfAwaitingTerminal()
	}
}

// Freeze pauses all processes until Thaw, also those that are forked in the meantime. They handle
// signals after Thaw, and only KILL at once.
func (g *Group) Freeze() {
	if g.cgroup != nil {
		g.cgroup.freeze()
		return
	}
	g.setFrozen(true)
	stopped := map[int]bool{}
	if g.inner {
		stopped[g.pid] = true // not it: it has to notice when this process dies
	}
	for {
		running := slices.DeleteFunc(g.RemainingPIDs(), func(pid int) bool { return stopped[pid] })
		if len(running) == 0 {
			return
		}
		sendSignal(syscall.SIGSTOP, running...)
		for _, pid := range running {
			stopped[pid] = true
		}
	}
}

// Thaw resumes all processes.
func (g *Group) Thaw() {
	if g.cgroup != nil {
		g.cgroup.thaw()
		return
	}
	g.setFrozen(false)
	g.Signal(syscall.SIGCONT)
}

func (g *Group) isFrozenBySignals() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.frozen
}

func (g *Group) setFrozen(frozen bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.frozen = frozen
}

// RemainingPIDs lists the processes that are still there, the command too.
func (g *Group) RemainingPIDs() []int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.remainingPIDsLocked()
}

// CommandPIDs is RemainingPIDs without the inner supervisor.
func (g *Group) CommandPIDs() []int { return g.withoutInner(g.RemainingPIDs()) }

func (g *Group) withoutInner(pids []int) []int {
	return slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { return g.inner && pid == g.pid })
}

// Names lists the processes of the command for users. It is empty if none is left.
func (g *Group) Names() string { return observe.FormatNames(g.CommandPIDs()) }

// Kill ends everything and returns when nothing is left. Without a cgroup it
// cannot end what runs as another user, and waits for it. It returns what Names did before.
func (g *Group) Kill() (names string) {
	if g.cgroup != nil {
		g.cgroup.freeze() // nothing acts or ends while the names are read
	}
	left := g.RemainingPIDs()
	names = observe.FormatNames(g.withoutInner(left))
	if g.isFrozenBySignals() { // children first: the kernel continues a stopped process group whose parent dies
		slices.Reverse(left)
	}
	sendSignal(syscall.SIGKILL, left...)
	t := time.NewTimer(0)
	defer t.Stop()
	pauses := clock.NewBackoff(firstKillPause, longestKillPause, 0)
	for {
		if g.cgroup != nil {
			g.cgroup.kill()
		}
		g.Signal(syscall.SIGKILL)
		t.Reset(pauses.NextBackOff())
		select {
		case <-g.done:
			return names
		case <-g.reaped:
		case <-t.C:
		}
	}
}
