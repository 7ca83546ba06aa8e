package runners_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/lease"
)

// This file has what the input ends-with-job must not change, and how it meets the previous release.

// withoutInput removes ends-with-job from a printed job.
func withoutInput(printed string) string {
	return regexp.MustCompile(`ends-with-job: true,?`).ReplaceAllString(printed, "")
}

func TestEndsWithJob_HasNoOtherEffect(t *testing.T) {
	t.Parallel()
	runScenarios(t, []scenario{
		{"renewal-revives-no-lease", renewAfterEnd},
		{"renewal-takes-no-lease", renewAfterRefusal},
		{"lease-of-component-lasts-without-it", func(t *testing.T, ready func()) {
			d := newDeploymentOfOwnTeam(t)
			d.startPipeline(docker, withoutInput(d.readPrintedJob(componentJob.text)))
			d.requireLeaseOutlastsJob(dropJob, ready)
		}},
		{"lease-of-action-lasts-without-it", func(t *testing.T, ready func()) {
			d := newDeploymentOfOwnTeam(t)
			d.workerFlags = []string{"--container"}
			d.startWorkflow(withoutInput(d.readPrintedJob(actionJob.text)))
			d.requireLeaseOutlastsJob(syscall.SIGKILL, ready)
		}},
	})
}

func (d *deployment) requireLeaseOutlastsJob(end syscall.Signal, ready func()) {
	d.awaitScript(build)
	ready()

	d.signal(end)

	next := d.startNextJob(longestAfterlife + 2*statedTime)
	next.awaitExit()
	require.Equal(d.t, busy, next.cmd.ProcessState.ExitCode())
}

// The lease ends in the gap before after_script, and nobody else wants the scope.
func renewAfterEnd(t *testing.T, ready func()) {
	d := newDeploymentOfOwnTeam(t)
	d.letFinish(build, deploy, cleanUp)
	gap := longestAfterlife + 2*statedTime
	d.startPipeline(packagedShell.with("-gap="+gap.String()), d.readJobWithOwnAfterScript())
	d.awaitScript(deploy)
	ready()

	d.awaitStatus()

	require.Contains(t, d.readLog(), "nothing is renewed")
	require.Zero(t, d.readLastWork(cleanUp))
	require.Equal(t, ending{reason: lease.CallerGone}, d.team.awaitEnding(t, d.scope))
}

// The scope of the refused job is free, so only a renewal could take it.
func renewAfterRefusal(t *testing.T, _ func()) {
	d := newDeploymentOfOwnTeam(t)
	d.letFinish(build, deploy, cleanUp)
	d.team.runForgeyard(t, d.team.other, 0, "run", "--scope", d.scope, "--ordinal", "42", "--", "true")
	olderBuild := strings.Replace(d.readJobWithOwnAfterScript(), "inputs: {", `inputs: {ordinal: "41", `, 1)

	d.startPipeline(packagedShell, olderBuild)

	require.Equal(t, "failed", d.awaitStatus())
	require.Contains(t, d.readLog(), "nothing is renewed")
	require.Zero(t, d.readLastWork(build, deploy, cleanUp))
	d.team.runForgeyard(t, d.team.other, 0, "run", "--scope", d.scope, "--", "true")
}

func TestEndsWithJob_WorksWithThePreviousRelease(t *testing.T) {
	t.Parallel()
	checkout := shortdir.New(t)
	require.NoError(t, readRelease(t, previousRelease).CheckOut(checkout))
	for name, c := range map[string]struct{ copy, command, sidecar release }{
		"previous-copy":     {previousRelease, thisRelease, thisRelease},
		"previous-programs": {thisRelease, previousRelease, previousRelease},
		"previous-sidecar":  {thisRelease, thisRelease, previousRelease},
		"programs-of-0.7":   {thisRelease, release07, release07},
	} {
		for _, printed := range []printedJob{componentJob, actionJob} {
			t.Run(name+"/"+printed.name, func(t *testing.T) {
				t.Parallel()
				m := newTeam(t, c.sidecar).withRunner(t, installedSidecar())
				m.install(t, c.command)
				d := m.newDeployment(t)
				text := d.readPrintedJob(printed.text)
				if c.copy == previousRelease {
					d.deployDir = filepath.Join(checkout, "deploy")
				}
				if printed == componentJob {
					d.startPipeline(packagedShell, text)
				} else {
					d.startWorkflow(text)
				}
				next := d.queueNextJobDuring(build)

				d.letFinish(build, deploy, cleanUp)

				d.requireNextJobFollows(next, build, deploy, cleanUp)
				require.EqualValues(t, lease.JobSucceeded, d.requireOneLease().GetMarks()["result"])
				require.Equal(t, c.command == release07, strings.Contains(d.readLog(), "ends-with-job has no effect"))
			})
		}
	}
}
