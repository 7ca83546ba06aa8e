package watchdog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// SelfTestArgument is the only argument of the process that SelfTest starts. A program that calls
// SelfTest must call RunSelfTestChild when it gets this argument.
const SelfTestArgument = "--standstill-trial"

// Reasons why the kernel does not kill this process when it is frozen. Each says what to do.
var (
	ErrFirstProcess = errors.New("the sidecar is process 1 of its container, and the kernel drops the signal of a timer to process 1: " +
		"start the container with an init process, for example with docker run --init")
	ErrFreezer = errors.New("this container can be paused by a freezer of cgroup version 1, and the kernel kills no process that such a freezer has stopped: " +
		"do not pause the container, or use cgroup version 2 on this machine")
	ErrNotKilled = errors.New("the kernel did not kill a stopped process whose timer had expired: " +
		"run the sidecar under a container runtime that has the timers of Linux, and protect the services with guards")
)

// selfTestDelay is when the timer of the self-test expires.
const selfTestDelay = 10 * time.Millisecond

// RunSelfTestChild stops this process and lets the kernel kill it. It returns only if that fails.
func RunSelfTestChild() error {
	t, err := newKillTimer()
	if err != nil {
		return err
	}
	if err := t.armIn(selfTestDelay); err != nil {
		return err
	}
	for { // this thread may run for a moment before it is stopped
		if err := unix.Kill(os.Getpid(), unix.SIGSTOP); err != nil {
			return fmt.Errorf("stop this process: %w", err)
		}
	}
}

// SelfTest reports why the kernel would not kill this process when it is frozen, or nil. It starts
// this program with SelfTestArgument, and blocks until the kernel has killed it or limit has
// passed.
func SelfTest(ctx context.Context, limit time.Duration) error {
	if os.Getpid() == 1 {
		return ErrFirstProcess
	}
	if err := checkNoV1Freezer("/proc/self"); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var said bytes.Buffer
	cmd := exec.CommandContext(limited, "/proc/self/exe", SelfTestArgument)
	cmd.Env = []string{} // other processes can read it after the exec
	cmd.Stderr = &said
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case limited.Err() != nil:
		return ErrNotKilled
	case wasKilledBySIGKILL(err):
		return nil
	}
	return fmt.Errorf("%w (%v: %s)", ErrNotKilled, err, strings.TrimSpace(said.String()))
}

func wasKilledBySIGKILL(err error) bool {
	end, ok := errors.AsType[*exec.ExitError](err)
	return ok && end.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
}

// checkNoV1Freezer returns ErrFreezer if a freezer of cgroup version 1 may be used on the process with this
// directory in /proc. A kernel without cgroups, or without their namespaces, lacks the file for them. So does gVisor.
func checkNoV1Freezer(dir string) error {
	groups, err := os.ReadFile(dir + "/cgroup")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot tell whether this process can be paused: %w", err)
	}
	namespace, err := os.Readlink(dir + "/ns/cgroup")
	isInitial := namespace == initialNamespace || errors.Is(err, os.ErrNotExist)
	if isInV1Freezer(string(groups), isInitial) {
		return ErrFreezer
	}
	return nil
}

// initialNamespace is the cgroup namespace of the machine (PROC_CGROUP_INIT_INO in
// include/linux/proc_ns.h). Other namespaces hide where a cgroup is.
const initialNamespace = "cgroup:[4026531835]"

// isInV1Freezer reads /proc/self/cgroup. A process in the root cgroup cannot be frozen: the root
// has no freezer.state (Documentation/admin-guide/cgroup-v1/freezer-subsystem.rst).
func isInV1Freezer(groups string, initial bool) bool {
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) == 3 && strings.Contains(","+fields[1]+",", ",freezer,") {
			return !initial || fields[2] != "/"
		}
	}
	return false
}
