//go:build linux

package stepfence

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/stoprule"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// This file ends the processes that outlive the steps. They would lose their network with the lease, and a connection
// that the release has to cut would block the scope.

// TrackingVariable marks the processes that GitHub's runner kills after the job (JobExtension.cs of
// https://github.com/actions/runner).
const TrackingVariable = "RUNNER_TRACKING_ID"

const pollInterval = 50 * time.Millisecond

// RunnerCleanup says which processes would end with the job even without a fence.
type RunnerCleanup struct {
	// EndsAll is true if the container or the machine ends with the job.
	EndsAll bool
	// TrackingID is empty under a runner that kills nothing, such as act.
	TrackingID string
}

// ReadRunnerCleanup takes the process of the Action.
func ReadRunnerCleanup(p cli.Process, job Job) RunnerCleanup {
	isInContainer := slices.Contains(job.Parents, outsideParent)
	isHosted := p.Env("RUNNER_ENVIRONMENT", "") == "github-hosted"
	return RunnerCleanup{EndsAll: isInContainer || isHosted, TrackingID: p.Env(TrackingVariable, "")}
}

func (c RunnerCleanup) wouldEnd(pid int) bool {
	if c.EndsAll {
		return true
	}
	return c.TrackingID != "" && slices.Contains(observe.Environment(pid), TrackingVariable+"="+c.TrackingID)
}

// wasSpared reports whether a step has given a process another value of the variable, so that it outlasts the job.
func (c RunnerCleanup) wasSpared(pid int) bool {
	hasVariable := func(line string) bool { return strings.HasPrefix(line, TrackingVariable+"=") }
	return c.TrackingID != "" && !c.wouldEnd(pid) && slices.ContainsFunc(observe.Environment(pid), hasVariable)
}

// endLeftovers judges them as a run does, but fails the job only for those that would have gone on.
func (s *Server) endLeftovers(ctx context.Context, hasFailed bool) Ending {
	rules := s.readRules()
	ending := Ending{HasFencedStep: len(rules.Sessions) > 0}
	pids := s.awaitLeftovers(ctx, func(pids []int, waited time.Duration) bool {
		mayFailJob := !hasFailed && rules.IsStarting(s.selectSurvivors(pids), waited)
		return waited < stoprule.LeftoverGrace || mayFailJob
	})
	if len(pids) == 0 {
		return ending
	}
	fence := leftover.Fence{HasOwnNetwork: true}
	if report := s.inspectSurvivors(rules, pids, fence); report.HasUnfinishedWork() && !hasFailed {
		ending.Failure = describeUnfinishedWork(report)
		hasFailed = true
	}
	if hasFailed && rules.Inspect(pids, fence).Clients != "" {
		ending.LeftBehindAt = s.Clock.Now()
	}
	s.App.Say("the steps left processes in the job's network, and they are ended now: %s", observe.FormatNames(pids))
	signalAll(withoutCommandsOfRuns(pids), syscall.SIGTERM)
	s.awaitLeftovers(ctx, func(_ []int, waited time.Duration) bool { return waited < s.KillGrace })
	s.awaitLeftovers(context.WithoutCancel(ctx), func(pids []int, waited time.Duration) bool {
		signalAll(pids, syscall.SIGKILL)
		return waited < stoprule.LeftoverGrace // one that hangs in the kernel sends nothing after the release
	})
	return ending
}

// inspectSurvivors needs no socket to know a service if a step has spared that from the runner.
func (s *Server) inspectSurvivors(rules leftover.Rules, pids []int, fence leftover.Fence) leftover.Report {
	report := rules.Inspect(s.selectSurvivors(pids), fence)
	if !report.HasUnfinishedWork() && rules.Kind != leftover.Test {
		spared := slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { return !s.Cleanup.wasSpared(pid) })
		report.Services = observe.FormatNames(spared)
	}
	return report
}

func (s *Server) selectSurvivors(pids []int) []int {
	return slices.DeleteFunc(slices.Clone(pids), s.Cleanup.wouldEnd)
}

func describeUnfinishedWork(report leftover.Report) string {
	sentences := []string{"the job has failed, because it left unfinished work that the runner would not have ended, and that cannot outlast its fenced network"}
	if report.Services != "" {
		sentences = append(sentences, report.Services+" was a service, and that service is down",
			"To keep a service, let systemd start it, or put --lock-only into the input flags. Let a step `kill` a test server")
	}
	if report.Clients != "" {
		sentences = append(sentences, report.Clients+" had an open connection, and its remote work is cut off or still runs",
			"Let a step wait for such a process, or `kill` it if it only reads")
	}
	return strings.Join(sentences, ". ")
}

// awaitLeftovers returns those that are left when goesOn is false, or when ctx ends.
func (s *Server) awaitLeftovers(ctx context.Context, goesOn func(pids []int, waited time.Duration) bool) []int {
	began := s.Clock.Boot()
	for {
		pids := s.listLeftovers()
		if len(pids) == 0 || !goesOn(pids, s.Clock.Boot().Sub(began)) {
			return pids
		}
		if clock.Wait(ctx, s.Clock, pollInterval) != nil {
			return pids
		}
	}
}

// listLeftovers returns the processes in the network, except those that keep it.
func (s *Server) listLeftovers() []int {
	network := readNamespace(strconv.Itoa(s.Network.PID), "net")
	if network == "" {
		return nil
	}
	all, _ := observe.ListPIDs() // the network could not have been built without /proc
	own := observe.ListDescendants(os.Getpid(), nil)
	return slices.DeleteFunc(all, func(pid int) bool {
		isInNetwork := readNamespace(strconv.Itoa(pid), "net") == network
		return !isInNetwork || slices.Contains(own, pid) || isHelperOfHold(pid)
	})
}

// isHelperOfHold reports whether `forgeyard acquire` or `renew` has left a process. It needs no network, and ends with
// its hold.
func isHelperOfHold(pid int) bool {
	args := strings.Split(observe.CommandLine(pid), "\x00")
	return isForgeyard(pid) && len(args) > 1 && strings.HasSuffix(args[1], "-in-background")
}

func isForgeyard(pid int) bool {
	return strings.HasPrefix(filepath.Base(observe.Program(pid)), "forgeyard")
}

// withoutCommandsOfRuns leaves the signal to each run, because its command may be cleaning up after a first TERM.
func withoutCommandsOfRuns(pids []int) []int {
	var commands []int
	for _, pid := range pids {
		if isForgeyard(pid) {
			commands = append(commands, observe.ListDescendants(pid, nil)...)
		}
	}
	return slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { return slices.Contains(commands, pid) })
}

func signalAll(pids []int, sig syscall.Signal) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig) // it may have ended
	}
}
