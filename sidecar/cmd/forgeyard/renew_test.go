package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// tiedJob has acquired prod with --ends-with-job.
type tiedJob struct {
	*steps
	sidecar *sidecartest.Sidecar
	// finishFile ends each process of the job that waits with $AWAIT.
	finishFile string
}

func newTiedJob(t *testing.T, flags string) *tiedJob {
	s := sidecartest.Start(t, slow())
	dir := t.TempDir()
	j := &tiedJob{steps: newSteps(t, s), sidecar: s, finishFile: filepath.Join(dir, "finish")}
	j.env = append(j.env, "DIR="+dir, fmt.Sprintf("AWAIT=while [ -d %s ] && [ ! -e %s ]; do sleep 0.1 || :; done", dir, j.finishFile))
	j.acquire("--scope $S --for 12h --ends-with-job " + flags)
	return j
}

// startScript starts a shell in a process group of its own, and returns when the sidecar has stored its renewer.
func (j *tiedJob) startScript(script string) (shell, renewer int) {
	j.t.Helper()
	p := j.start(`exec setsid sh -ec '"$FY" renew; ` + script + `'`)
	require.Equal(j.t, "started", p.hear(p.lines))
	return p.cmd.Process.Pid, j.awaitRenewerAfter(0)
}

func (j *tiedJob) awaitRenewerAfter(former int) int {
	j.t.Helper()
	require.Eventually(j.t, func() bool { return j.readBinding().RenewerPID != former }, patience, 10*time.Millisecond)
	return j.readBinding().RenewerPID
}

func (j *tiedJob) readBinding() node.Binding {
	holds, err := j.sidecar.Keeper.Holds(j.t.Context())
	if !assert.NoError(j.t, err) || !assert.NotEmpty(j.t, holds) {
		return node.Binding{}
	}
	return holds[0].Binding
}

func (j *tiedJob) finish() { require.NoError(j.t, os.WriteFile(j.finishFile, nil, 0o600)) }

// requireKept lets the sidecar count far more than the time of a renewal.
func (j *tiedJob) requireKept() {
	j.t.Helper()
	j.sidecar.PassTime(10 * time.Minute)
	require.Empty(j.t, j.sidecar.Authority.Releases())
	require.NotZero(j.t, j.readBinding().Detach)
}

// requireEndAsDead also checks that the end is not that of --for.
func (j *tiedJob) requireEndAsDead() {
	j.t.Helper()
	const longestWait = time.Hour
	for passed := time.Duration(0); len(j.sidecar.Authority.Releases()) == 0; passed += time.Minute {
		require.Less(j.t, passed, longestWait, "the lease has outlasted its job")
		j.sidecar.PassTime(time.Minute)
	}
	release := released(j.t, j.sidecar)
	require.Equal(j.t, lease.CallerGone, release.Why)
	require.True(j.t, release.Quiescence.Interrupted)
}

const waitingScript = `echo started; eval "$AWAIT"`

func TestRenew_EndsWithItsScript(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	shell, renewer := j.startScript(`sleep 600 >/dev/null 2>&1 & setsid sh -c "while [ -d $DIR ]; do sleep 0.1; done" & ` + waitingScript)
	t.Cleanup(func() { _ = syscall.Kill(-shell, syscall.SIGKILL) })
	j.requireKept()

	j.finish()

	awaitGone(t, renewer)
	j.requireEndAsDead()
}

func TestRenew_LastsUntilTheCleanupHasEnded(t *testing.T) {
	t.Parallel()
	const withoutJobID = "env FORGEYARD_JOB_ID=other "
	for name, script := range map[string]string{
		"a trap of the script":       `trap "$AWAIT; exit" TERM; echo started; while :; do sleep 0.1 || :; done`,
		"a child in its group":       `(trap "" TERM; echo started; exec ` + withoutJobID + `sh -c "$AWAIT" >/dev/null 2>&1); true`,
		"a child that has the log":   withoutJobID + `timeout 10m sh -c "echo started; $AWAIT"; true`,
		"a child in another group":   `timeout 10m sh -c "echo started; exec >/dev/null 2>&1; $AWAIT" 2>/dev/null | cat; true`,
		"a script that renews twice": `"$FY" renew; (trap "" TERM; ` + waitingScript + `); true`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newTiedJob(t, "")
			shell, _ := j.startScript(script)

			require.NoError(t, syscall.Kill(-shell, syscall.SIGTERM))

			j.requireKeptInRealTime()
			j.finish()
			awaitGone(t, j.readBinding().RenewerPID)
			j.requireEndAsDead()
		})
	}
}

// requireKeptInRealTime also gives the background process the time in which it would end.
func (j *tiedJob) requireKeptInRealTime() {
	j.t.Helper()
	j.step(0, "sleep 4")
	j.requireKept()
}

func TestRenew_GoesOnAfterARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "--scope "+fleet)
	_, renewer := j.startScript(waitingScript)
	j.acquire("--scope $S --for 23h") // an extension must not forget the renewer
	require.NoError(t, syscall.Kill(renewer, syscall.SIGSTOP))
	t.Cleanup(func() { _ = syscall.Kill(renewer, syscall.SIGCONT) })

	j.sidecar.Stop()
	j.sidecar.Run()
	j.step(0, `"$FY" sidecar status --wait 1m`)

	j.requireKept()
	require.NoError(t, syscall.Kill(renewer, syscall.SIGCONT))
	j.finish()
	awaitGone(t, renewer)
	j.requireEndAsDead()
	j.requireEndAsDead()
}

func TestRenew_HandsOverAtASignal(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	_, renewer := j.startScript(waitingScript)

	require.NoError(t, syscall.Kill(renewer, syscall.SIGTERM))

	awaitGone(t, renewer)
	successor := j.awaitRenewerAfter(renewer)
	j.requireKept()
	j.finish()
	awaitGone(t, successor)
	j.requireEndAsDead()
}

func TestRenew_LastsWithTheShellAboveAWrapper(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	j.start(`timeout 1m "$FY" renew; eval "$AWAIT"`)
	j.awaitRenewerAfter(0)
	j.requireKeptInRealTime()
}

func TestAcquire_NeedsNoRenewalsWithAProcess(t *testing.T) {
	t.Parallel()
	runner := startProgram(t, []string{"sleep", "600"})
	j := newTiedJob(t, "--pid "+strconv.Itoa(runner.cmd.Process.Pid))
	j.step(0, `"$FY" renew; true`)
	j.requireKeptInRealTime()

	require.NoError(t, runner.cmd.Process.Kill())
	runner.end()

	require.Equal(t, lease.CallerGone, released(t, j.sidecar).Why)
}

func TestAcquire_EndsWithItsJobOnlyAfterARunningStep(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	j.acquire("--scope " + fleet + " --for 12h --ends-with-job")
	step := j.start(`"$FY" run --scope $S -- sh -c '` + waitingScript + `'`)
	require.Equal(t, "started", step.hear(step.lines))
	j.requireKept()

	j.finish()

	code, _ := step.end()
	require.Zero(t, code)
	j.requireEndAsDead()
}

func TestRenew_EndsWithTheRelease(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	_, renewer := j.startScript(waitingScript)
	j.step(0, `"$FY" release`)
	awaitGone(t, renewer)
}

func TestRenew_RevivesNoLease(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	j.requireEndAsDead()

	_, said := j.step(cli.ExitLost, `"$FY" renew`)

	require.Contains(t, said, "this job has no lease")
	holds, err := j.sidecar.Keeper.Holds(t.Context())
	require.NoError(t, err)
	require.Empty(t, holds)
}

func TestRenew_FindsNoLeaseOfAnotherJob(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "--lineage pipeline-7")
	other := newSteps(t, j.sidecar)
	other.step(cli.ExitLost, `FORGEYARD_JOB_ID=other "$FY" renew --lineage pipeline-7`)
}

func TestRenew_TiesNoOtherLeaseToItsScript(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := &tiedJob{steps: newSteps(t, s), sidecar: s}
	j.acquire("--scope $S --for 24h")
	j.step(0, `"$FY" renew`)
	j.requireKeptInRealTime()
}

func TestRenew_RejectsWrongArguments(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for flags, want := range map[string]string{
		"":                          "--lineage: must be given",
		"--lineage a --pid -1":      "--pid -1: must be a process that runs",
		"--lineage a --pid 4194305": "--pid 4194305: must be a process that runs",
	} {
		t.Run(flags, func(t *testing.T) {
			_, said := newSteps(t, s).step(cli.ExitUsage, `"$FY" renew `+flags)
			require.Contains(t, said, want)
		})
	}
}
