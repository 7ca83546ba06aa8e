package pid1

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// Is reports whether this process is the first one of its PID namespace.
func Is() bool { return os.Getpid() == 1 }

// RunChild starts this program again, with the same arguments, and returns its exit code when
// it has ended. An error says that it could not be started.
func RunChild(args, environ []string) (int, error) {
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	defer signal.Stop(signals)
	child, err := syscall.ForkExec("/proc/self/exe", args, &syscall.ProcAttr{Env: environ, Files: []uintptr{0, 1, 2}})
	if err != nil {
		return 0, fmt.Errorf("start %s as a child of process 1: %w", args[0], err)
	}
	go forwardSignals(signals, child)
	return reapUntilChildExits(child)
}

// forwardSignals sends the signals of this process to the child, except those that are about this
// process itself. The Go runtime interrupts its own threads with SIGURG.
func forwardSignals(signals <-chan os.Signal, child int) {
	own := []os.Signal{syscall.SIGCHLD, syscall.SIGURG, syscall.SIGPIPE, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}
	for s := range signals {
		if number, ok := s.(syscall.Signal); ok && !slices.Contains(own, s) {
			_ = syscall.Kill(child, number) // it may have ended
		}
	}
}

// reapUntilChildExits also reaps orphans, and returns the child's exit code.
func reapUntilChildExits(child int) (int, error) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return 0, fmt.Errorf("wait for process %d: %w", child, err)
		case pid == child:
			return shell.ExitCode(status), nil
		}
	}
}
