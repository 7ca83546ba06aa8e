//go:build linux

package cijob

import (
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// signalDelay is how long a signal that has killed the shell may take to arrive here too. A second
// SIGTERM would make programs such as Terraform skip their cleanup.
const signalDelay = 250 * time.Millisecond

// wrapperName is the process name of the parent of a wrapped command.
const wrapperName = "forgeyard"

// TerminateOnCancel sends this process SIGTERM when a shell of its step is killed, unless a signal has
// asked it to end. The caller must be notified of the signals already. The watch lasts until this process ends.
func TerminateOnCancel(a *cli.App) {
	shells := findStepShells(a.Process)
	if len(shells) == 0 {
		return
	}
	signalled := make(chan os.Signal, 1)
	signal.Notify(signalled, syscall.SIGINT, syscall.SIGTERM)
	terminate := sync.OnceFunc(func() {
		select {
		case <-signalled:
		case <-time.After(signalDelay):
			terminateSelf()
			a.Say("the shell of this CI step was killed, which counts as SIGTERM")
		}
	})
	for _, s := range shells {
		go func() {
			if s.shell.pollExit(noTimeout) && !s.command.pollExit(noWait) {
				terminate()
			}
		}()
	}
}

// TerminateOnExit sends this process SIGTERM when another one ends. It fails if that one does not run.
func TerminateOnExit(a *cli.App, pid int) error {
	fd, err := openPidfd(pid)
	if err != nil {
		return fmt.Errorf("watch process: %w", err)
	}
	if fd.pollExit(noWait) {
		return fmt.Errorf("watch process: %w", syscall.ESRCH)
	}
	go func() {
		if fd.pollExit(noTimeout) {
			terminateSelf()
			a.Say("process %d has ended", pid)
		}
	}()
	return nil
}

// terminateSelf comes before the message, because the log of a cancelled step may block.
func terminateSelf() { _ = syscall.Kill(os.Getpid(), syscall.SIGTERM) } // this process exists

// stepShell is a shell above this process, and its child that leads here.
type stepShell struct{ shell, command pidfd }

// findStepShells returns none for a process in the background, and for one inside another wrapper, which
// passes the signal on.
func findStepShells(p cli.Process) []stepShell {
	if signal.Ignored(syscall.SIGINT) { // as after "&" (POSIX, Shell Command Language, "Signals and Error Handling")
		return nil
	}
	child, err := readProcess(os.Getpid())
	if err != nil {
		return nil
	}
	var pairs [][2]int
	for isOfStep := stepMembership(p, child); isOfStep != nil; {
		parent, err := readProcess(child.parent)
		if err != nil || !isOfStep(parent) {
			break
		}
		if parent.isShell() {
			pairs = append(pairs, [2]int{parent.pid, child.pid})
		} else if parent.name == wrapperName {
			return nil
		}
		child = parent
	}
	var shells []stepShell
	for _, pair := range pairs {
		shell, shellErr := openPidfd(pair[0])
		command, commandErr := openPidfd(pair[1])
		if shellErr == nil && commandErr == nil {
			shells = append(shells, stepShell{shell, command})
		}
	}
	return shells
}
