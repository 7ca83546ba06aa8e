package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// inContainer begins a job as the Action does. Process 1 is no ancestor of a step, so the sidecar does not find it.
const inContainer = `"$FY" acquire --format shell --scope $S --for 1h --job-pid 1 >$DIR/vars; `

// jobContainer is a PID namespace whose steps come from outside, as by `docker exec`.
type jobContainer struct {
	*stoppedJob
	first int
}

// startJobContainer returns when the script, which is the first process of the container, has succeeded.
func (j *stoppedJob) startJobContainer(script string) *jobContainer {
	j.t.Helper()
	exectest.NeedNamespaces(j.t)
	p := j.start(`exec unshare --pid --fork --mount-proc --kill-child sh -ec '` + script + `; echo ready; exec sleep 1000'`)
	require.Equal(j.t, "ready", p.hear(p.lines), p.stderr())
	children, err := observe.ChildPIDs(p.cmd.Process.Pid)
	require.NoError(j.t, err)
	return &jobContainer{stoppedJob: j, first: children[0]}
}

func newJobContainer(t *testing.T) *jobContainer {
	return newStoppedJob(t, patientWithSteps()).startJobContainer("true")
}

// enter returns a command that runs a script in the container.
func (c *jobContainer) enter(script string) string {
	return fmt.Sprintf(`exec nsenter --target %d --pid --mount sh -ec '%s'`, c.first, script)
}

// startStep starts a worker with the variables of the job. Its pid in c.pids is that of the machine.
func (c *jobContainer) startStep(worker string) {
	c.t.Helper()
	p := c.startWorkers(1, ". $DIR/vars; "+c.enter("exec $WORK "+worker))
	children, err := observe.ChildPIDs(p.cmd.Process.Pid)
	require.NoError(c.t, err)
	c.pids[strings.Fields(worker)[0]] = children[0]
}

// listHelpers returns the helpers that run in the container.
func (c *jobContainer) listHelpers() []int {
	children, _ := observe.ChildPIDs(c.first) // none after the end of the test
	return slices.DeleteFunc(children, func(pid int) bool {
		return !strings.Contains(observe.CommandLine(pid), "stop-steps-in-background")
	})
}

func (c *jobContainer) requireOneHelper() int {
	c.t.Helper()
	helpers := c.listHelpers()
	require.Len(c.t, helpers, 1)
	return helpers[0]
}

func TestStepHelper_StopsTheStepBeforeTheNextJob(t *testing.T) {
	t.Parallel()
	c := newJobContainer(t)
	c.step(0, c.enter(inContainer))
	c.startStep("step")
	c.startWorkers(1, c.enter("exec $WORK other"))

	c.forceRelease()

	c.awaitTerm("step")
	c.awaitSurvivors()
	require.Empty(t, c.sidecar.Authority.Releases(), "the next job waits for the step")
	c.startStep("cleanup")
	c.awaitTraps("step")
	c.sidecar.PassTime(3 * time.Minute)
	released(t, c.sidecar)
	require.True(t, ended(c.pids["step"]))
	require.Equal(t, "TERM\n", c.readNotes("step"))
	c.requireSpared("cleanup")
	c.awaitTraps("other")
	require.Empty(t, c.readNotes("other"))
}

func TestStepHelper_EndsWithItsJobWhileTheSidecarIsDown(t *testing.T) {
	t.Parallel()
	c := newJobContainer(t)
	job := c.start(c.enter(`until [ -e $DIR/end ]; do sleep 0.05; done &
		"$FY" acquire --format shell --scope $S --for 1h --job-pid $! >/dev/null; echo acquired; wait`))
	require.Equal(t, "acquired", job.hear(job.lines), job.stderr())
	helper := c.requireOneHelper()
	folder, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", helper))
	require.NoError(t, err)
	require.Equal(t, "/", folder)

	c.sidecar.Stop()
	require.NoError(t, os.WriteFile(filepath.Join(c.dir, "end"), nil, 0o600))

	awaitGone(t, helper)
}

func TestStepHelper_SendsOneTermForTwoAcquires(t *testing.T) {
	t.Parallel()
	c := newJobContainer(t)
	c.step(0, c.enter(inContainer+`. $DIR/vars; "$FY" acquire --format shell --scope $OTHER --for 1h --job-pid 1 >>$DIR/vars`))
	c.startStep("step")

	c.forceRelease()
	c.awaitTerm("step")
	c.sidecar.Authority.ForceRelease(parse(t, fleet), "alice", "test")

	c.awaitSurvivors()
	c.awaitTraps("step")
	require.Equal(t, "TERM\nended\n", c.finishWorker("step"))
}

func TestStepHelper_StopsTheStepAfterARestart(t *testing.T) {
	t.Parallel()
	c := newJobContainer(t)
	c.step(0, c.enter(inContainer))
	c.startStep("step")
	helper := c.requireOneHelper()
	require.NoError(t, syscall.Kill(helper, syscall.SIGSTOP)) // so the stop begins before the helper is back
	c.sidecar.Stop()
	c.forceRelease()
	c.sidecar.Run()
	c.awaitSurvivors()
	c.sidecar.Stop()
	c.sidecar.Run()

	require.NoError(t, syscall.Kill(helper, syscall.SIGCONT))

	c.awaitTerm("step")
	require.Empty(t, c.sidecar.Authority.Releases(), "the next job waits for the step")
	require.Equal(t, "TERM\nended\n", c.finishWorker("step"))
	released(t, c.sidecar)
}

func TestStepHelper_HandsOverAtASignal(t *testing.T) {
	t.Parallel()
	c := newJobContainer(t)
	c.step(0, c.enter(inContainer))
	c.startStep("step")
	c.forceRelease()
	c.awaitTerm("step")
	helper := c.requireOneHelper()

	require.NoError(t, syscall.Kill(helper, syscall.SIGTERM))

	awaitGone(t, helper)
	c.awaitTraps("step")
	c.sidecar.PassTime(3 * time.Minute)
	released(t, c.sidecar)
	require.True(t, ended(c.pids["step"]), "the successor has not killed the step")
	require.Equal(t, "TERM\n", c.readNotes("step"))
}

func TestStepHelper_DelaysNoReleaseWhenItIsDead(t *testing.T) {
	t.Parallel()
	c := newJobContainer(t)
	c.step(0, c.enter(inContainer))
	c.sidecar.PassTime(11 * time.Second) // the helpers of a sidecar that has just started may still connect
	require.NoError(t, syscall.Kill(c.first, syscall.SIGKILL))

	c.forceRelease()

	released(t, c.sidecar)
}

func TestStepHelper_EndsWithItsHolds(t *testing.T) {
	t.Parallel()
	c := newJobContainer(t)
	c.step(0, c.enter("exec 3>&1; "+inContainer)) // the step ends only when nobody has its output open
	first := c.requireOneHelper()

	c.step(0, ". $DIR/vars; "+c.enter(`"$FY" renew --pid 1`))
	awaitGone(t, first)
	second := c.requireOneHelper()
	require.NotContains(t, observe.CommandLine(second), "{", "the arguments must not have the hold keys")

	c.step(0, ". $DIR/vars; "+c.enter(`"$FY" release`))
	awaitGone(t, second)
}

func TestStepStop_SparesAnotherContainerOfTheSameJob(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	j.step(0, `"$FY" acquire --format shell --scope acme/custom:build --for 1h >$DIR/vars`)
	for i, scope := range []string{prod, fleet} {
		name := "step" + strconv.Itoa(i)
		c := j.startJobContainer(fmt.Sprintf(`. $DIR/vars; "$FY" acquire --scope %s --lineage %s --for 1h --job-pid 1 >/dev/null`, scope, name))
		require.Empty(t, c.listHelpers(), "the sidecar can stop these steps itself")
		c.startStep(name + " exit")
	}

	j.forceRelease()

	released(t, j.sidecar)
	require.Equal(t, "TERM\n", j.readNotes("step0"))
	j.requireSpared("step1")
}
