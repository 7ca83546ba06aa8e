package runners_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	// interruptibleWork ends at once when only its shell gets SIGINT.
	interruptibleWork = "trap 'exit 130' INT; " + work
	// workUnderRun shares the lease of its job.
	workUnderRun = `exec forgeyard run --scope "$FORGEYARD_SCOPE" -- sh -c '` + work + `'`
	// workAfterLeftover has a run that must end a background process.
	workAfterLeftover = `forgeyard run --scope "$FORGEYARD_SCOPE" -- sh -c 'sleep 600 &'; ` + work
)

// ending is what the authority knows of the end of a job.
type ending struct {
	reason       lease.EndReason
	status       lease.JobStatus
	interruption lease.Interruption
}

var (
	success   = ending{reason: lease.Released, status: lease.JobSucceeded}
	failure   = ending{reason: lease.Released, status: lease.JobFailed}
	cancelled = ending{reason: lease.Released, interruption: lease.JobCancelled}
	// failedByCancel is a cancel that the CI system calls a failure.
	failedByCancel = ending{reason: lease.Released, status: lease.JobFailed, interruption: lease.JobCancelled}
)

// awaitEndedLease waits until the only lease of a scope has ended.
func (s *site) awaitEndedLease(t *testing.T, scope string) *pb.Lease {
	t.Helper()
	var list pb.ListLeasesResponse
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		out, err := s.OperatorCommand("leases", "--ended", "--scope", scope, "-o", "json").Output()
		require.NoError(t, err)
		require.NoError(t, protojson.Unmarshal(out, &list))
		require.Len(t, list.GetLeases(), 1)
		require.NotEmpty(t, list.GetLeases()[0].GetLease().GetEndReason())
	}, waitTimeout, pollInterval)
	return list.GetLeases()[0].GetLease()
}

func (s *site) awaitEnding(t *testing.T, scope string) ending {
	t.Helper()
	ended := s.awaitEndedLease(t, scope)
	return ending{
		reason:       lease.EndReason(ended.GetEndReason()),
		status:       lease.JobStatus(ended.GetMarks()["result"]),
		interruption: lease.Interruption(ended.GetMarks()["interruption"]),
	}
}

func finishWith(code int) func(*job) { return func(j *job) { j.finishWork(code) } }

func signalRunner(s syscall.Signal) func(*job) { return func(j *job) { j.signal(s) } }

func TestAction_ReportsHowItsJobHasEnded(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for name, c := range map[string]struct {
		step string
		end  func(*job)
		want ending
	}{
		"success":       {workUnderRun, finishWith(0), success},
		"failure":       {workUnderRun, finishWith(3), failure},
		"leftover":      {workAfterLeftover, finishWith(3), failure},
		"cancel":        {interruptibleWork, signalRunner(syscall.SIGINT), cancelled},
		"hidden-cancel": {"trap 'exit 0' INT; " + work, signalRunner(syscall.SIGINT), cancelled},
		"cancel-of-run": {workUnderRun, signalRunner(syscall.SIGINT), cancelled},
		"shutdown":      {interruptibleWork, signalRunner(syscall.SIGTERM), ending{reason: lease.CallerGone}},
		"kill":          {work, signalRunner(syscall.SIGKILL), ending{reason: lease.CallerGone}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scope := "acme/environment:" + name
			c.end(s.newJob(t).startWorker([]inputs{{"scope": scope}}, c.step).awaitLog(holding))
			require.Equal(t, c.want, s.awaitEnding(t, scope))
		})
	}
}

func TestAction_LetsACleanupStepWriteBeforeTheNextJob(t *testing.T) {
	t.Parallel()
	s := newSiteForScripts(t)
	const run = functions + "exec forgeyard run --confine --scope " + prod + " -- bash -ec "
	j := s.newJob(t).startWorker([]inputs{{"scope": prod}}, run+"'talk v41; await'", "# always"+run+"'talk rollback'").awaitLog("v41 is echoed")
	s.newJob(t).startWorker([]inputs{{"scope": prod}}, work).awaitLog("waiting up to 1h")

	j.signal(syscall.SIGINT)

	j.awaitExit()
	require.Regexp(t, "(?s)rollback is echoed.*is released", j.readLog())
	require.Equal(t, cancelled, s.awaitEnding(t, prod))
}

func TestHiddenJob_ReportsHowItsJobHasEnded(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const cleanup = `forgeyard run --scope "$FORGEYARD_JOB_SCOPE" --lineage "gitlab-job-$CI_PROJECT_ID-$CI_JOB_ID" -- true`
	for name, c := range map[string]struct {
		script string
		end    func(*job)
		// status replaces the one that the runner gives to after_script.
		status string
		want   ending
	}{
		"success":         {workUnderRun, finishWith(0), "$CI_JOB_STATUS", success},
		"own-signal":      {"trap '' TERM; kill 0; " + work, finishWith(0), "success", success},
		"failure":         {workUnderRun, finishWith(3), "$CI_JOB_STATUS", failure},
		"cancel":          {workUnderRun, signalRunner(cancelJob), "$CI_JOB_STATUS", cancelled},
		"hidden-cancel":   {workUnderRun, finishWith(0), "canceled", cancelled},
		"older-runner":    {workUnderRun, signalRunner(cancelJob), "failed", failedByCancel},
		"script-timeout":  {workUnderRun, finishWith(1), "timedout", cancelled},
		"runner-shutdown": {workUnderRun, finishWith(1), "terminated", cancelled},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scope := "acme/environment:" + name
			own := keys{"script": c.script, "after_script": beforeRelease("CI_JOB_STATUS=" + c.status + "; " + cleanup)}
			j := s.newJob(t).startHiddenJob(plainShell, inputs{"scope": scope}, own).awaitLog(holding)

			c.end(j)

			require.Equal(t, c.want, s.awaitEnding(t, scope))
			j.awaitStatus()
			require.NotContains(t, j.readLog(), "after_script has failed")
		})
	}
}

// GitLab runs no after_script then. The timeout is that of the variable alone, so that it cannot precede the grant.
func TestHiddenJob_ReportsTheTimeoutOfItsJob(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	variables := keys{"CI_JOB_TIMEOUT": "1", "CI_JOB_STARTED_AT": ""}
	own := keys{"variables": variables, "script": work, "after_script": []string{"true"}}
	s.newJob(t).startHiddenJob(plainShell, inputs{"scope": prod}, own)
	require.Equal(t, ending{reason: lease.CallerGone, interruption: lease.JobTimeOver}, s.awaitEnding(t, prod))
}
