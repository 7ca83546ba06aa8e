package runners_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/lease"
)

// This file has jobs with the hidden job of 0.9 that are slow, but alive. They have the default of ends-with-job.
// incidents_test.go has what happens around them.

const (
	// patientWait outlasts each healthy job.
	patientWait = 10 * time.Minute
	// ownAfterScript is the example of 0.9 whose job cleans up in its after_script.
	ownAfterScript = "after-script.yml"
)

// scenario is a row that sets up a team of its own. It calls ready when it begins to wait.
type scenario struct {
	name string
	run  func(t *testing.T, ready func())
}

func (s scenario) String() string { return s.name }

func runScenarios(t *testing.T, lists ...[]scenario) {
	runSideBySide(t, slices.Concat(lists...), func(t *testing.T, s scenario, ready func()) { s.run(t, ready) })
}

func TestHealthyJobs_KeepTheirLease(t *testing.T) {
	t.Parallel()
	runScenarios(t, listIncidents(), listSlowAfterScripts(), listSlowTraps())
}

// installedSidecar has a grace, so its jobs outlast an outage.
func installedSidecar() cluster.SidecarConfig {
	return cluster.SidecarConfig{Session: cluster.InstalledSession()}
}

func newDeploymentOfOwnTeam(t *testing.T) *deployment {
	t.Helper()
	return newTeam(t, thisRelease).withRunner(t, installedSidecar()).newDeployment(t)
}

func (d *deployment) readJobWithOwnAfterScript() string {
	printed := withDefaultTie(readOldCopy(d.t, ownAfterScript))
	return strings.ReplaceAll(printed, prod, d.scope)
}

// queueNextJobDuring lets another job wait from the time when a script has begun.
func (d *deployment) queueNextJobDuring(script string) *job {
	d.t.Helper()
	d.awaitScript(script)
	return d.startNextJob(patientWait).awaitLog(waiting)
}

// requireOwnRelease checks that the job has had its one lease until it has released that itself.
func (d *deployment) requireOwnRelease(next *job, status string) {
	d.t.Helper()
	require.Equal(d.t, status, d.awaitStatus())
	d.requireNextJobFollows(next, build, deploy, cleanUp)
	ended := d.requireOneLease()
	require.EqualValues(d.t, lease.Released, ended.GetEndReason())
	if status == "success" {
		require.EqualValues(d.t, lease.JobSucceeded, ended.GetMarks()["result"])
		require.NotContains(d.t, ended.GetMarks(), "blocked-scope")
	}
}

// cleanUpSlowly lets cleanup.sh work for longer than longestAfterlife.
func (d *deployment) cleanUpSlowly() {
	d.t.Helper()
	duration := time.Minute
	if os.Getenv("LONG") != "" {
		duration = 3 * time.Minute
	}
	d.awaitScript(cleanUp)
	d.awaitWork(cleanUp, duration)
	d.letFinish(cleanUp)
}

// endDeployment starts a pipeline, and ends deploy.sh while the next job waits. The status is success or canceled.
func (d *deployment) endDeployment(on executor, pipeline, status string) (next *job) {
	d.t.Helper()
	d.letFinish(build)
	d.startPipeline(on, pipeline)
	next = d.queueNextJobDuring(deploy)
	if status == "success" {
		d.letFinish(deploy)
	} else {
		d.signal(cancelJob)
	}
	return next
}

func listSlowAfterScripts() (rows []scenario) {
	for _, on := range []executor{packagedShell, docker} {
		for _, status := range []string{"success", "canceled"} {
			rows = append(rows, scenario{"cleanup/" + on.name + "/" + status, func(t *testing.T, ready func()) {
				d := newDeploymentOfOwnTeam(t)
				next := d.endDeployment(on, d.readJobWithOwnAfterScript(), status)
				ready()
				d.cleanUpSlowly()
				d.requireOwnRelease(next, status)
			}})
			rows = append(rows, scenario{"gap/" + on.name + "/" + status, func(t *testing.T, ready func()) {
				d := newDeploymentOfOwnTeam(t)
				next := d.endDeployment(on.with("-gap=30s"), d.readDefaultHiddenJob(), status)
				ready()
				d.requireOwnRelease(next, status)
			}})
		}
	}
	return rows
}

// careful is a script that cleans up after SIGTERM, and notes each such signal.
const careful = `#!/bin/bash
trap 'echo TERM >>signals' TERM
./deploy.sh &
wait
touch deploy.done
./cleanup.sh
`

// listSlowTraps has no container, because the runner kills that 20 s after a cancel.
func listSlowTraps() (rows []scenario) {
	for _, on := range []executor{packagedShell, legacyShell, plainShell} {
		for name, line := range map[string]string{
			"in-script":   "trap 'echo TERM >>signals; ./cleanup.sh; exit 1' TERM; ./deploy.sh || true",
			"in-orphan":   "trap - TERM; ./careful.sh",
			"under-a-run": "forgeyard run --confine --scope $FORGEYARD_SCOPE -- ./careful.sh",
		} {
			rows = append(rows, scenario{"trap/" + on.name + "/" + name, func(t *testing.T, ready func()) {
				d := newDeploymentOfOwnTeam(t)
				d.writeScript("careful", careful)
				beforeScript, _, _ := strings.Cut(d.readDefaultHiddenJob(), "  script:\n")
				d.startOnGitLab(on, beforeScript+"  script: |\n    "+line+"\n")
				next := d.queueNextJobDuring(deploy)
				ready()

				d.signal(cancelJob)
				d.cleanUpSlowly()

				d.requireOwnRelease(next, "canceled")
				signals, err := os.ReadFile(d.path("repo/signals"))
				require.NoError(t, err)
				require.Equal(t, "TERM\n", string(signals))
			}})
		}
	}
	return rows
}
