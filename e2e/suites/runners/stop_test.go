package runners_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// wrapper is the Action, the component or the hidden job of 0.9, under the stand-in for its runner.
type wrapper struct {
	start    func(j *job, with inputs, script string) *job
	awaitEnd func(*job)
}

var wrappers = map[string]wrapper{
	"action": {
		start:    func(j *job, with inputs, script string) *job { return j.startWorker([]inputs{with}, script) },
		awaitEnd: func(j *job) { j.awaitExit() },
	},
	"component":  wrapOnGitLab(plainShell, (*job).startComponent),
	"hidden-job": wrapOnGitLab(plainShell, (*job).startHiddenJob),
}

// acquiringWrappers use `forgeyard acquire`, and have the input ends-with-job.
var acquiringWrappers = map[string]wrapper{"action": wrappers["action"], "hidden-job": wrappers["hidden-job"]}

func wrapOnGitLab(on executor, start func(*job, executor, inputs, keys) *job) wrapper {
	return wrapper{
		start:    func(j *job, with inputs, script string) *job { return start(j, on, with, keys{"script": script}) },
		awaitEnd: func(j *job) { j.awaitStatus() },
	}
}

// place is where a job runs, beside a sidecar of the user jobUser.
type place struct {
	wrapper     wrapper
	workerFlags []string
}

// The policy has no timed block, so only the stop of the step keeps the next job waiting.
func TestForceRelease_StopsTheRunningStepBeforeTheNextJob(t *testing.T) {
	t.Parallel()
	for name, w := range wrappers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			requireStepIsStopped(t, newSiteWithFreeCancels(t), place{wrapper: w})
		})
	}
}

// The sidecar may neither inspect nor signal these jobs.
func TestForceRelease_StopsTheStepOfRoot(t *testing.T) {
	t.Parallel()
	for name, at := range map[string]place{
		"action":                    {wrapper: wrappers["action"]},
		"action in a container":     {wrapper: wrappers["action"], workerFlags: []string{"--container"}},
		"component":                 {wrapper: wrappers["component"]},
		"component in a container":  {wrapper: wrapOnGitLab(docker, (*job).startComponent)},
		"hidden job":                {wrapper: wrappers["hidden-job"]},
		"hidden job in a container": {wrapper: wrapOnGitLab(docker, (*job).startHiddenJob)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newTeamWithPolicy(t, thisRelease, freeCancelsPolicy()).withRunner(t, cluster.SidecarConfig{Session: longSession})
			requireStepIsStopped(t, m.site, at)
		})
	}
}

func requireStepIsStopped(t *testing.T, s *site, at place) {
	const stopsSlowly = "trap 'echo TERM >>signals; sleep 3; touch stopped; exit 143' TERM; " + work
	start := func(scope string) *job {
		j := s.newJob(t)
		j.workerFlags = at.workerFlags
		return at.wrapper.start(j, inputs{"scope": scope}, stopsSlowly).awaitLog(holding)
	}
	holder := start(prod)
	bystander := start(staging)
	next := s.newJob(t)
	next.env = append(next.env, "FORGEYARD_SOCKET="+s.other.Socket)
	next.start(s.Forgeyard(), "run", "--lock-only", "--scope", prod, "--wait", "2m", "--", "test", "-e", holder.path("repo/stopped"))
	next.awaitLog(waiting)

	s.MustRun("force-release", prod, "--epoch", s.readEpoch(t, prod), "--reason", "test")

	require.True(t, next.awaitExit(), "the next job has not followed the end of the step")
	at.wrapper.awaitEnd(holder)
	require.Equal(t, "TERM\n", poll.ReadText(holder.path("repo/signals")))
	s.requireHeld(t, staging)
	bystander.finishWork(0)
	at.wrapper.awaitEnd(bystander)
	require.NoFileExists(t, bystander.path("repo/signals"))
	require.NotContains(t, bystander.readLog(), "warning: process")
	require.NotContains(t, bystander.readLog(), "neither the script nor the runner")
	require.Equal(t, success, s.awaitEnding(t, staging))
}
