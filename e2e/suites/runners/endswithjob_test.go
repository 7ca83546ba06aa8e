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

// This file has the three values of the input ends-with-job, and how they meet the previous release.

var endsWithJobInput = regexp.MustCompile(`ends-with-job: "?true"?(,?)`)

// withDefaultTie removes ends-with-job from a printed job.
func withDefaultTie(printed string) string {
	return endsWithJobInput.ReplaceAllString(printed, "")
}

// withoutTie sets ends-with-job to false in a printed job.
func withoutTie(printed string) string {
	return endsWithJobInput.ReplaceAllString(printed, "ends-with-job: false$1")
}

// readDefaultHiddenJob returns the printed job of 0.9, without the input.
func (d *deployment) readDefaultHiddenJob() string {
	return withDefaultTie(d.readPrintedJob(hiddenJob))
}

// Neither job can see its runner, and neither releases its lease.
func TestEndsWithJob_IsTheDefault(t *testing.T) {
	t.Parallel()
	runScenarios(t, []scenario{
		{"hidden-job", func(t *testing.T, ready func()) {
			d := newDeploymentOfOwnTeam(t)
			d.startPipeline(docker, d.readDefaultHiddenJob())
			d.requireLeaseEndsWithJob(dropJob, ready)
		}},
		{"action", func(t *testing.T, ready func()) {
			d := newDeploymentOfOwnTeam(t)
			d.workerFlags = []string{"--container"}
			d.startWorkflow(withDefaultTie(d.readPrintedJob(actionJob)))
			d.requireLeaseEndsWithJob(syscall.SIGKILL, ready)
		}},
	})
}

func (d *deployment) requireLeaseEndsWithJob(end syscall.Signal, ready func()) {
	next := d.queueNextJobDuring(build)
	ready()

	d.signal(end)

	d.requireNextJobFollows(next, build)
	require.EqualValues(d.t, lease.CallerGone, d.requireOneLease().GetEndReason())
}

// The authority gives a lost runner the timed block for that mark.
func TestEndsWithJob_ReachesTheAuthorityOnlyIfTrue(t *testing.T) {
	t.Parallel()
	s := newTeamSite(t)
	for runner, w := range acquiringWrappers {
		for name, value := range map[string]string{"default": "", "true": "true", "false": "false"} {
			t.Run(runner+"/"+name, func(t *testing.T) {
				t.Parallel()
				scope := "acme/environment:" + runner + "-" + name
				w.start(s.newJob(t), inputs{"scope": scope, "ends-with-job": value}, work).awaitLog(holding)

				code, out := s.RunAsOperator("leases", "--scope", scope, "-o", "json")

				require.Zero(t, code, out)
				require.Equal(t, value == "true", strings.Contains(out, `"ends-with-job"`), out)
			})
		}
	}
}

func TestEndsWithJob_RejectsAnotherValue(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for runner, w := range acquiringWrappers {
		t.Run(runner, func(t *testing.T) {
			j := w.start(s.newJob(t), inputs{"scope": prod, "ends-with-job": "always"}, "touch started")
			w.awaitEnd(j)
			require.Regexp(t, "ends-with-job.*always.*must be true", j.readLog())
			require.NoFileExists(t, j.path("repo/started"))
		})
	}
}

func TestEndsWithJob_HasNoOtherEffect(t *testing.T) {
	t.Parallel()
	runScenarios(t, []scenario{
		{"renewal-revives-no-lease", renewAfterEnd},
		{"renewal-takes-no-lease", renewAfterRefusal},
		{"lease-of-hidden-job-lasts-if-false", func(t *testing.T, ready func()) {
			d := newDeploymentOfOwnTeam(t)
			d.startPipeline(docker, withoutTie(d.readPrintedJob(hiddenJob)))
			d.requireLeaseOutlastsJob(dropJob, ready)
		}},
		{"lease-of-action-lasts-if-false", func(t *testing.T, ready func()) {
			d := newDeploymentOfOwnTeam(t)
			d.workerFlags = []string{"--container"}
			d.startWorkflow(withoutTie(d.readPrintedJob(actionJob)))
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
	require.NoError(t, readPreviousRelease(t).CheckOut(checkout))
	for name, c := range map[string]struct {
		copy, command, sidecar release
		isDefault              bool
	}{
		"previous-copy":             {previousRelease, thisRelease, thisRelease, false},
		"previous-programs":         {thisRelease, previousRelease, previousRelease, false},
		"previous-sidecar":          {thisRelease, thisRelease, previousRelease, false},
		"default-previous-programs": {thisRelease, previousRelease, previousRelease, true},
		"default-previous-sidecar":  {thisRelease, thisRelease, previousRelease, true},
	} {
		for _, printed := range []printedJob{componentJob, hiddenJob, actionJob} {
			repeatsOtherRow := printed == componentJob && (c.isDefault || c.copy == previousRelease)
			if repeatsOtherRow { // the component has no such input, and no previous copy
				continue
			}
			t.Run(name+"/"+printed.name, func(t *testing.T) {
				t.Parallel()
				m := newTeam(t, c.sidecar).withRunner(t, installedSidecar())
				m.install(t, c.command)
				d := m.newDeployment(t)
				text := d.readPrintedJob(printed)
				if c.isDefault {
					text = withDefaultTie(text)
				}
				if c.copy == previousRelease {
					d.deployDir = filepath.Join(checkout, "deploy")
				}
				if printed == actionJob {
					d.startWorkflow(text)
				} else {
					d.startPipeline(packagedShell, text)
				}
				next := d.queueNextJobDuring(build)

				d.letFinish(build, deploy, cleanUp)

				d.requireNextJobFollows(next, build, deploy, cleanUp)
				require.EqualValues(t, lease.JobSucceeded, d.requireOneLease().GetMarks()["result"])
				require.NotRegexp(t, "::warning::|ends-with-job|job-pid|cannot see", d.readLog())
			})
		}
	}
}
