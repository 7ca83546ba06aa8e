//go:build !linux

package cijob

import (
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
)

// parentCheckInterval is the time between two readings of the parent's pid.
const parentCheckInterval = 50 * time.Millisecond

// WatchCancel catches the signals that cancel a command. In a CI job, the death of the parent counts as SIGTERM,
// because a runner may signal only the shell of a step. Windows needs no such rule: Ctrl-C reaches a whole console.
func WatchCancel(a *cli.App) CancelWatch {
	isInBackground := signal.Ignored(syscall.SIGINT)
	received := make(chan os.Signal, 8)
	signal.Notify(received, slices.DeleteFunc(stoprule.ListCancels(), signal.Ignored)...)
	if runtime.GOOS != "windows" && IsJob(a.Process) && !isInBackground {
		go terminateWithoutParent(a, os.Getppid(), received)
	}
	return CancelWatch{Signals: received, received: received}
}

// terminateWithoutParent sends one SIGTERM when this process has got another parent.
func terminateWithoutParent(a *cli.App, parent int, signals chan<- os.Signal) {
	for os.Getppid() == parent {
		time.Sleep(parentCheckInterval)
	}
	signals <- syscall.SIGTERM
	a.Say(shellKilled)
}
