//go:build linux

package cijob

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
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
			if s.shell.AwaitExit(context.Background()) == nil && s.command.State() != observe.Gone {
				terminate()
			}
		}()
	}
}

// TerminateOnExit sends this process SIGTERM when another one ends. It fails if that one does not run.
func TerminateOnExit(a *cli.App, pid int) error {
	watched, _ := observe.Identify(pid) // one that /proc hides runs while its pid is in use
	if pid <= 0 || watched.State() == observe.Gone {
		return fmt.Errorf("watch process: %w", syscall.ESRCH)
	}
	go func() {
		if watched.AwaitExit(context.Background()) == nil {
			terminateSelf()
			a.Say("process %d has ended", pid)
		}
	}()
	return nil
}

// terminateSelf comes before the message, because the log of a cancelled step may block.
func terminateSelf() { _ = syscall.Kill(os.Getpid(), syscall.SIGTERM) } // this process exists

// stepShell is a shell above this process, and its child that leads here.
type stepShell struct{ shell, command observe.Process }

// findStepShells returns none for a process in the background, and for one inside another wrapper, which
// passes the signal on.
func findStepShells(p cli.Process) []stepShell {
	if signal.Ignored(syscall.SIGINT) { // as after "&" (POSIX, Shell Command Language, "Signals and Error Handling")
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
		if observe.IsShell(parent.PID) {
			shells = append(shells, stepShell{parent.Process(), child.Process()})
		} else if parent.Name == wrapperName {
			return nil
		}
		child = parent
	}
	return shells
}
