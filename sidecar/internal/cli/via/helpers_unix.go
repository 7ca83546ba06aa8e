//go:build unix

package via

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/internal/process/apparmor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// The first arguments with which a job starts this program again.
const (
	watchdogHelper = "via-watchdog"
	startHelper    = "via-start"
)

// ExecIfHelper does not return if a job has started this program as one of its helpers.
func ExecIfHelper(args []string) {
	switch {
	case len(args) == 3 && args[1] == watchdogHelper:
		watchGroup(args[2])
		os.Exit(0)
	case len(args) >= 3 && args[1] == startHelper:
		if err := execWhenTold(args[2], args[3:]); err != nil {
			fmt.Fprintln(os.Stderr, "forgeyard:", err)
		}
		os.Exit(cli.ExitNotStarted)
	}
}

// execWhenTold becomes the command after a byte from the job. So no step of it runs before the watchdog knows its group.
// It returns nil if the job closes the pipe instead.
func execWhenTold(pipeFD string, command []string) error {
	fd, err := strconv.Atoi(pipeFD)
	if err != nil {
		return err
	}
	pipe := os.NewFile(uintptr(fd), "start")
	if n, _ := pipe.Read(make([]byte, 1)); n == 0 {
		return nil
	}
	pipe.Close()
	path, err := shell.Find(command[0])
	if err != nil {
		return err
	}
	apparmor.LeaveProfile()
	err = syscall.Exec(path, command, os.Environ())
	if errors.Is(err, syscall.ENOEXEC) {
		script := shell.AsScript(path, command[1:])
		err = syscall.Exec(script[0], script, os.Environ())
	}
	return fmt.Errorf("start %s: %w", command[0], err)
}

// watchGroup kills a process group when the job dies, or at the last deadline on standard input. The job kills its
// watchdog when the group is empty.
func watchGroup(id string) {
	signal.Ignore(stoprule.ListCancels()...)
	group, err := strconv.Atoi(id)
	if err != nil || group <= 1 {
		return
	}
	defer signalGroup(group, syscall.SIGKILL)
	deadlines := make(chan time.Duration)
	go func() {
		defer close(deadlines)
		for {
			var next int64
			if _, err := fmt.Scanln(&next); err != nil {
				return
			}
			deadlines <- time.Duration(next)
		}
	}()
	checks := time.Tick(checkInterval)
	deadline, isOpen := <-deadlines
	for isOpen && readClock() < deadline {
		select {
		case <-checks:
		case deadline, isOpen = <-deadlines:
		}
	}
}

func signalGroup(group int, s syscall.Signal) {
	apparmor.CallUnconfined(func() { _ = syscall.Kill(-group, s) }) // it may be empty
}
