//go:build linux

package renew

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// pollInterval is how often the processes that outlive the shell are checked.
const pollInterval = 500 * time.Millisecond

// script is the shell of a job's script, and what may go on working after that shell has died of a signal.
type script struct {
	shell observe.Process
	// logs are the pipes to which the shell writes. A runner waits until nobody has them open.
	logs []string
	// group is the process group in which this process was started.
	group int
	// wasCancelled says that this process, and so probably its group, was told to end.
	wasCancelled atomic.Bool
}

// findScript also keeps the signals of a cancel from ending this process.
func findScript(pid int) *script {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	shell, _ := observe.Identify(pid) // one that /proc hides runs while its pid is in use
	s := &script{shell: shell, logs: listOutputPipes(pid), group: syscall.Getpgrp()}
	go func() {
		<-signals
		s.wasCancelled.Store(true)
		_ = syscall.Setpgid(0, 0) // else two such processes wait for each other. It fails only for a group leader
	}()
	return s
}

// awaitEnd blocks until no process of the script is left, or ctx is done. It reads all processes of the machine
// only when the one that it knows has ended.
func (s *script) awaitEnd(ctx context.Context) {
	if s.shell.AwaitExit(ctx) != nil {
		return
	}
	var working int
	for clock.Wait(ctx, clock.System(), pollInterval) == nil {
		if s.isWorking(working) {
			continue
		}
		pids, _ := observe.ListPIDs() // without /proc, only the shell counts
		at := slices.IndexFunc(pids, s.isWorking)
		if at < 0 {
			return
		}
		working = pids[at]
	}
}

// isWorking reports whether a process continues the script. A server that it has left in the background does not.
func (s *script) isWorking(pid int) bool {
	stat, err := observe.ReadStat(pid)
	if err != nil || stat.IsDead() || stat.StartTime < s.shell.StartTime || pid == os.Getpid() {
		return false
	}
	isCleaningUp := s.wasCancelled.Load() && stat.Group == s.group
	isLog := func(pipe string) bool { return slices.Contains(s.logs, pipe) }
	return isCleaningUp || slices.ContainsFunc(listOutputPipes(pid), isLog)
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
