//go:build linux

package renew

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// pollInterval is how often the processes that outlive the shell are checked.
const pollInterval = 500 * time.Millisecond

// script is the shell of a job's script, and what may go on working after that shell has died of a signal.
type script struct {
	Shell observe.Process
	// Logs are the pipes to which the shell writes. A runner waits until nobody has them open.
	Logs []string
	// Group, Session and Job are those in which `forgeyard renew` was started.
	Group   int
	Session int
	Job     ownership.Job
	// WasCancelled says that the background process, and so probably the script, was told to end.
	WasCancelled bool
}

// findScript takes the value of --pid, or 0.
func findScript(p cli.Process, pid int) (script, error) {
	if pid == 0 {
		pid = findNearestShell()
	}
	shell, err := cijob.FindProcess(pid)
	if err != nil {
		return script{}, err
	}
	self, _ := observe.ReadStat(os.Getpid()) // without /proc, only the shell counts
	return script{
		Shell:   shell,
		Logs:    listOutputPipes(pid),
		Group:   self.Group,
		Session: self.Session,
		Job:     wrap.CurrentJob(p).Root(),
	}, nil
}

// findNearestShell skips wrappers such as timeout, which end with this command. Without a shell it returns the parent.
func findNearestShell() int {
	parent, _ := observe.Identify(os.Getppid()) // one that is not visible has no ancestry
	for _, ancestor := range parent.Ancestry() {
		if observe.IsShell(ancestor.PID) {
			return ancestor.PID
		}
	}
	return os.Getppid()
}

// awaitEnd blocks until no process of the script is left, or ctx is done. It reads all processes of the machine
// only when the one that it knows has ended.
func (s script) awaitEnd(ctx context.Context) {
	if s.Shell.AwaitExit(ctx) != nil {
		return
	}
	var working int
	for clock.Wait(ctx, clock.System(), pollInterval) == nil {
		if s.isWorking(working) {
			continue
		}
		pids, _ := observe.ListPIDs()
		at := slices.IndexFunc(pids, s.isWorking)
		if at < 0 {
			return
		}
		working = pids[at]
	}
}

// isWorking reports whether a process continues the script. A daemon does not, and a server in the background does
// so only after a cancel, because it then looks like a cleanup.
func (s script) isWorking(pid int) bool {
	stat, err := observe.ReadStat(pid)
	if err != nil || stat.IsDead() {
		return false
	}
	mayBeOfScript := stat.Session == s.Session && stat.StartTime >= s.Shell.StartTime
	if !mayBeOfScript || isRelease(pid) {
		return false
	}
	isCleaningUp := s.WasCancelled && (stat.Group == s.Group || s.isOfSameJob(pid))
	isLog := func(pipe string) bool { return slices.Contains(s.Logs, pipe) }
	return isCleaningUp || slices.ContainsFunc(listOutputPipes(pid), isLog)
}

// isRelease reports whether a process is `forgeyard release`. In a cancelled job of GitLab, its release waits for the
// end of the renewals, so it must not keep them going.
func isRelease(pid int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty if the process has ended
	return strings.HasPrefix(string(line), "forgeyard\x00release\x00")
}

// isOfSameJob tells the jobs apart that share the session of their runner.
func (s script) isOfSameJob(pid int) bool {
	other := cli.Process{Environ: observe.Environment(pid)}
	return wrap.HasJobIdentity(other) && wrap.CurrentJob(other).Root() == s.Job
}

// listOutputPipes returns the pipes among the standard output and error of a process.
func listOutputPipes(pid int) (pipes []string) {
	for _, fd := range []int{syscall.Stdout, syscall.Stderr} {
		target, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", pid, fd)) // empty if the process has ended
		if strings.HasPrefix(target, "pipe:") {
			pipes = append(pipes, target)
		}
	}
	return pipes
}
