package runners_test

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/relay"
)

// This file ends the jobs of docs/ci.md in each way that a CI system has, while another job waits.

const (
	// longestAfterlife is how long a lease may outlast the last sign of life of its job.
	longestAfterlife = 45 * time.Second
	// jobTimeout leaves a job the time to reach its script on a busy machine.
	jobTimeout = 25 * time.Second
	// nextJobWait is longer than jobTimeout, longestAfterlife and statedTime together.
	nextJobWait = 110 * time.Second
)

// printedJob is a block of docs/ci.md, or one that this page had in 0.9.
type printedJob struct {
	name string
	// text finds the block.
	text string
	// oldFile is set in place of text, and names a file of oldCopy.
	oldFile string
	// locksBuild is true if the job holds its scope from its start, and not only in `forgeyard run`.
	locksBuild bool
}

var (
	runOnGitLab  = printedJob{name: "run", text: "# GitLab CI"}
	componentJob = printedJob{name: "component", text: "templates/job.yml", locksBuild: true}
	hiddenJob    = printedJob{name: "hidden-job", oldFile: "printed-job.yml", locksBuild: true}
	runOnGitHub  = printedJob{name: "run", text: "# GitHub Actions"}
	actionJob    = printedJob{name: "action", text: "github-action@main", locksBuild: true}
)

// queue is the place of a job that runs no script, because it waits for its scope.
const queue = "queue"

// cause ends a job. For a cancel, inflict returns when the runner has stopped the shell of the job.
type cause struct {
	name    string
	inflict func(*deployment)
}

func sendSignal(s syscall.Signal) func(*deployment) { return func(d *deployment) { d.signal(s) } }

var (
	gitLabCancel = cause{"cancel", func(d *deployment) {
		d.signal(cancelJob)
		d.awaitLog("gitlab-runner: the shell has exited")
	}}
	gitHubCancel = cause{"cancel", func(d *deployment) {
		d.signal(syscall.SIGINT)
		d.awaitExit()
	}}
	gitLabTimeout = cause{"timeout", func(*deployment) {}} // the runner has jobTimeout
	stepTimeout   = cause{"timeout", sendSignal(syscall.SIGUSR2)}
	runnerQuit    = cause{"graceful-stop", sendSignal(gracefulStop)}
	runnerStop    = cause{"sigterm", sendSignal(syscall.SIGTERM)}
	runnerKill    = cause{"sigkill", sendSignal(syscall.SIGKILL)}
	droppedJob    = cause{"dropped", sendSignal(dropJob)}
	lostRunner    = cause{"lost-runner", (*deployment).loseMachine}
)

// loseMachine first silences the network, so that the authority sees no connection close.
func (d *deployment) loseMachine() {
	d.team.link.Silence(relay.ToServer, true)
	d.team.link.Silence(relay.ToClient, true)
	require.NoError(d.t, d.team.runner.Kill())
	killJob := func() bool {
		processes := d.listProcesses()
		for pid := range processes {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
		}
		return len(processes) == 0
	}
	require.True(d.t, poll.Until(waitTimeout, pollInterval, killJob))
}

// deadJob is a row of the table.
type deadJob struct {
	runner  string
	printed printedJob
	cause   cause
	// during is queue, build or deploy.
	during string
	// goesOn is true if nothing stops the job. It must then keep its scope to its end.
	goesOn bool

	start    func(*deployment)
	awaitEnd func(*deployment)
}

func (r deadJob) String() string {
	return fmt.Sprintf("%s/%s/%s-in-%s", r.runner, r.printed.name, r.cause.name, r.during)
}

func listGitLabEndings(on executor, printed printedJob) []deadJob {
	// Only the component and the hidden job notice a killed runner, and only if they can see it.
	survivesRunner := !printed.locksBuild || on.name == docker.name
	rows := []deadJob{
		{cause: gitLabTimeout, during: deploy},
		{cause: lostRunner, during: deploy},
		{cause: droppedJob, during: deploy},
		{cause: runnerStop, during: deploy},
		{cause: runnerKill, during: deploy, goesOn: survivesRunner},
		{cause: runnerQuit, during: deploy, goesOn: true},
		{cause: gitLabCancel, during: queue},
		{cause: gitLabCancel, during: build},
		{cause: gitLabCancel, during: deploy},
	}
	if printed.locksBuild {
		rows = append(rows,
			deadJob{cause: gitLabTimeout, during: build},
			deadJob{cause: droppedJob, during: build},
			deadJob{cause: runnerStop, during: build},
			deadJob{cause: runnerKill, during: build, goesOn: survivesRunner},
		)
	}
	if !survivesRunner {
		rows = append(rows, deadJob{cause: runnerKill, during: queue})
	}
	for i := range rows {
		row := &rows[i]
		configured := on
		if row.cause.name == gitLabTimeout.name {
			configured = on.with("-timeout=" + jobTimeout.String())
		}
		row.runner = "gitlab-" + on.name
		row.printed = printed
		row.start = func(d *deployment) { d.startPipeline(configured, d.readPrintedJob(printed)) }
		row.awaitEnd = func(d *deployment) { d.awaitStatus() }
		if row.cause.name == runnerKill.name {
			row.awaitEnd = func(d *deployment) { d.awaitNoProcesses() }
		}
	}
	return rows
}

func listGitHubEndings() []deadJob {
	return []deadJob{
		{cause: lostRunner, during: deploy},
		{cause: stepTimeout, during: deploy},
		{cause: runnerStop, during: deploy},
		{cause: runnerKill, during: deploy, goesOn: true}, // a run keeps the lease until its command ends
		{cause: gitHubCancel, during: queue},
		{cause: gitHubCancel, during: build},
		{cause: gitHubCancel, during: deploy},
	}
}

// onWorker completes rows for the stand-in for GitHub's runner.
func onWorker(runner string, flags []string, printed printedJob, rows []deadJob) []deadJob {
	for i := range rows {
		row := &rows[i]
		row.runner = runner
		row.printed = printed
		row.start = func(d *deployment) {
			d.workerFlags = flags
			d.startWorkflow(d.readPrintedJob(printed))
		}
		row.awaitEnd = func(d *deployment) { d.awaitExit() }
	}
	return rows
}

func listDeadJobs() []deadJob {
	rows := slices.Concat(
		onWorker("github-container", []string{"--container"}, actionJob, []deadJob{
			{cause: gitHubCancel, during: deploy},
			{cause: lostRunner, during: deploy},
			{cause: runnerStop, during: deploy},
			{cause: runnerKill, during: deploy},
		}),
		onWorker("gitea", []string{"--name=gitea-runner"}, actionJob, []deadJob{
			{cause: runnerKill, during: deploy, goesOn: true},
		}),
	)
	for _, on := range []executor{packagedShell, docker, plainShell, legacyShell} {
		for _, printed := range []printedJob{componentJob, hiddenJob, runOnGitLab} {
			rows = append(rows, listGitLabEndings(on, printed)...)
		}
	}
	for _, printed := range []printedJob{actionJob, runOnGitHub} {
		rows = append(rows, onWorker("github", nil, printed, listGitHubEndings())...)
	}
	return rows
}

func TestDeadJobs_FreeTheirScopeWithoutAnOverlap(t *testing.T) {
	t.Parallel()
	runDeadJobs(t, listDeadJobs())
}

// These rows of the table are quick enough for the gate.
func TestDeadJobs_StopUnderSu(t *testing.T) {
	t.Parallel()
	names := []string{"gitlab-su/run/cancel-in-build", "gitlab-su/component/cancel-in-build", "gitlab-su/hidden-job/cancel-in-build"}
	rows := slices.DeleteFunc(listDeadJobs(), func(row deadJob) bool { return !slices.Contains(names, row.String()) })
	require.Len(t, rows, len(names))
	runDeadJobs(t, rows)
}

func runDeadJobs(t *testing.T, rows []deadJob) {
	// A lost runner keeps its lease for the TTL of this session, and has no grace.
	config := cluster.SidecarConfig{Session: longSession}
	shared := newTeam(t, thisRelease).withRunner(t, config)
	runSideBySide(t, rows, func(t *testing.T, row deadJob, ready func()) {
		m := shared
		if row.cause.name == lostRunner.name {
			m = shared.withRunner(t, config)
		}
		d := m.newDeployment(t)
		d.letFinish(cleanUp)
		switch {
		case row.during == queue:
			row.runInQueue(d, ready)
		case row.during == build && !row.printed.locksBuild:
			row.runBeforeLease(d, ready)
		default:
			row.runUnderLease(d, ready)
		}
	})
}

func (r deadJob) runInQueue(d *deployment, ready func()) {
	holder := d.startElsewhere(nextJobWait, work).awaitLog(holding)
	d.letFinish(build, deploy)
	r.start(d)
	d.awaitLog(waiting)
	next := d.startNextJob(nextJobWait).awaitLog(waiting)
	ready()

	r.cause.inflict(d)
	r.awaitEnd(d)
	holder.finishWork(0)

	d.requireNextJobFollows(next)
	require.Zero(d.t, d.readLastWork(deploy), "the cancelled job has deployed")
}

// runBeforeLease leaves the scope free, so that only the cancel can keep the job from it.
func (r deadJob) runBeforeLease(d *deployment, ready func()) {
	r.start(d)
	d.awaitScript(build)
	ready()

	r.cause.inflict(d)
	d.letFinish(build, deploy)
	r.awaitEnd(d)

	require.Zero(d.t, d.readLastWork(deploy), "the cancelled job has deployed")
	d.requireNextJobFollows(d.startNextJob(nextJobWait))
}

func (r deadJob) runUnderLease(d *deployment, ready func()) {
	if r.during == deploy {
		d.letFinish(build)
	}
	r.start(d)
	d.awaitScript(r.during)
	next := d.startNextJob(nextJobWait).awaitLog(waiting)
	ready()

	freezes := freeze.StartWatcher(d.t.Context())
	inflicted := time.Now()
	r.cause.inflict(d)
	if r.goesOn {
		d.awaitWork(r.during, statedTime+5*time.Second)
		d.letFinish(build, deploy)
	} else if r.cause.name == gitLabCancel.name && r.printed != componentJob { // its run has to stop build.sh itself
		d.letFinish(build)
	}

	nextStarted := d.requireNextJobFollows(next, build, deploy, cleanUp)
	ended := d.requireOneLease()
	afterlife := d.measureAfterlife(ended)
	d.t.Logf("the lease has ended as %s %.0f s after the last work, and the next job has started after %.0f s",
		ended.GetEndReason(), afterlife.Seconds(), nextStarted.Sub(inflicted).Seconds())
	if r.cause.name != lostRunner.name {
		require.LessOrEqual(d.t, afterlife, longestAfterlife+freezes.MeasureLongest())
	}
	if r.goesOn {
		return
	}
	require.Contains(d.t, ended.GetMarks(), "blocked-scope", "the remote work of the job has not got the stated time")
	if r.during == build {
		require.Zero(d.t, d.readLastWork(deploy), "the job has deployed after its end")
	}
}
