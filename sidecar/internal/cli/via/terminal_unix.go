//go:build unix

package via

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// terminal gives the terminal to the command when that first needs it. Until then Ctrl-C reaches this process, and a
// pager behind it works.
type terminal struct {
	isNeeded     bool
	hasAskedUser bool
	// file is set while the group has the terminal.
	file *os.File
	// The listener is a process in the group that dies at Ctrl-C, which the command may hide. It ends with its pipe.
	listenerPID  int
	listenerPipe *os.File
}

// handleStop is for a stopped process. The kernel stops a whole group that uses the terminal from the background.
func (g *group) handleStop(s syscall.Signal) {
	switch s {
	case syscall.SIGTTIN, syscall.SIGTTOU:
		g.terminal.isNeeded = true
	case syscall.SIGTSTP:
		// Any process of the group may report first. This also discards the stops of the others, so it is said once.
		signalGroup(g.id, syscall.SIGCONT)
		g.say(cannotSuspend)
	}
}

// passTerminal gives the terminal to the group, or takes it back after the exit of the command.
func (g *group) passTerminal() {
	t := &g.terminal
	switch {
	case g.state.hasExited && t.file != nil:
		signal.Ignore(syscall.SIGTTOU) // which this process would get, because it is in the background
		setForegroundGroup(t.file, syscall.Getpgrp())
		t.file.Close()
		t.file = nil
		t.listenerPipe.Close()
	case t.isNeeded && t.file == nil && !g.state.hasExited:
		g.giveTerminal()
	}
}

func (g *group) giveTerminal() {
	t := &g.terminal
	file, err := os.Open("/dev/tty")
	if err != nil {
		return
	}
	foreground, err := unix.IoctlGetInt(int(file.Fd()), unix.TIOCGPGRP)
	if err != nil || int(int32(foreground)) != syscall.Getpgrp() {
		file.Close()
		if !t.hasAskedUser {
			t.hasAskedUser = true
			g.say("the command needs the terminal, and is stopped until this job is in the foreground: use `fg`")
		}
		return
	}
	pid, pipe, err := startWaitingHelper(g.id, nil, nil)
	if err != nil {
		g.say("Ctrl-C may not count as a cancel: %v", err)
	}
	t.listenerPID = pid
	t.listenerPipe = pipe
	t.file = file
	setForegroundGroup(file, g.id)
	signalGroup(g.id, syscall.SIGCONT)
}

func setForegroundGroup(terminal *os.File, group int) {
	_ = unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPGRP, group) // the terminal or the group may be gone
}
