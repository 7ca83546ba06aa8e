//go:build linux

package cijob

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// signalDelay is how long a signal that has killed the shell may take to arrive here too. A second
// SIGTERM would make programs such as Terraform skip their cleanup.
const signalDelay = 250 * time.Millisecond

// wrapperName is the process name of the parent of a wrapped command.
const wrapperName = "forgeyard"

// WatchCancel catches the signals that a wrapper passes on to its command. It also sends this process SIGTERM when
// a shell of its step is killed, unless a signal has asked it to end. Call it before this process starts any child.
// The shells are watched until this process ends.
func WatchCancel(a *cli.App) CancelWatch {
	received := make(chan os.Signal, 8)
	signal.Notify(received, supervise.Signals()...)
	shells := findStepShells(a.Process)
	if IsWholeJob(a.Process) {
		// Without its runner, the script would die at its next echo, which counts as a crash.
		if runner, found := findRunner(); found {
			shells = append(shells, runner)
		}
	}
	if !IsGitLab(a.Process) {
		terminateOnKill(a, shells, func() {})
		return CancelWatch{Signals: received, received: received}
	}
	script, isInScript := findGitLabScript()
	if outer, isAlive := script.findOuterShell(); isInScript && isAlive {
		shells = append(shells, outer)
	}
	isCancelled := isInScript && script.hasLostOuterShell() // second, so that no death falls between the two

	var hasTerminatedSelf atomic.Bool
	terminateOnKill(a, shells, func() {
		hasTerminatedSelf.Store(true)
		if isInScript {
			script.stopForComponent(a.Process)
		}
	})
	signals := dropRepeatedTerm(received, hasTerminatedSelf.Load)
	if isCancelled && script.stopForComponent(a.Process) { // no trap has run yet, so this process is no cleanup
		signals <- syscall.SIGTERM
		a.Say(shellKilled)
	}
	return CancelWatch{Signals: signals, StartedAfterCancel: isCancelled, received: received}
}

// terminateOnKill sends this process one SIGTERM when a shell ends before its command. It calls before first.
func terminateOnKill(a *cli.App, shells []stepShell, before func()) {
	if len(shells) == 0 {
		return
	}
	signalled := make(chan os.Signal, 1)
	signal.Notify(signalled, syscall.SIGINT, syscall.SIGTERM)
	terminate := sync.OnceFunc(func() {
		select {
		case <-signalled:
		case <-time.After(signalDelay):
			before()
			TerminateSelf()
			a.Say(shellKilled)
		}
	})
	for _, s := range shells {
		go func() {
			if s.shell.AwaitExit(context.Background()) == nil && s.command.State() != observe.Gone {
				terminate()
			}
		}()
	}
}

// FindProcess returns the process that --pid names. It fails if that does not run.
func FindProcess(pid int) (observe.Process, error) {
	p, _ := observe.Identify(pid) // one that /proc hides runs while its pid is in use
	if pid <= 0 || p.State() == observe.Gone {
		return observe.Process{}, fmt.Errorf("--pid %d: must be a process that runs in this container or on this machine", pid)
	}
	return p, nil
}

// TerminateOnExit sends this process SIGTERM when the one that --pid names ends. It fails if that does not run.
func TerminateOnExit(a *cli.App, pid int) error {
	watched, err := FindProcess(pid)
	if err != nil {
		return err
	}
	go func() {
		if watched.AwaitExit(context.Background()) == nil {
			TerminateSelf()
			a.Say("process %d has ended", pid)
		}
	}()
	return nil
}

// TerminateSelf sends this process SIGTERM. Call it before the message, because the log of a cancelled step may block.
func TerminateSelf() { _ = syscall.Kill(os.Getpid(), syscall.SIGTERM) } // this process exists

// stepShell is a shell or a runner above this process, and a process below it that leads here.
type stepShell struct{ shell, command observe.Process }

// findStepShells returns none for a process in the background, and for one inside another wrapper, which
// passes the signal on.
func findStepShells(p cli.Process) []stepShell {
	if isSelfInBackground() {
		return nil
	}
	child, err := observe.ReadStat(os.Getpid())
	if err != nil {
		return nil
	}
	var shells []stepShell
	for isOfStep := stepMembership(p, child); isOfStep != nil; {
		parent, err := observe.ReadStat(child.Parent)
		if err != nil || !isOfStep(parent) {
			break
		}
		isShell := observe.IsShell(parent.PID)
		if !isShell && parent.Name == wrapperName {
			return nil
		}
		// On GitLab the outer shell, which leads the group, still shows a cancel.
		mayOutliveParent := IsGitLab(p) && isBackgroundShell(child) && parent.PID != parent.Group
		if isShell && !mayOutliveParent {
			shells = append(shells, stepShell{parent.Process(), child.Process()})
		}
		child = parent
	}
	return shells
}
