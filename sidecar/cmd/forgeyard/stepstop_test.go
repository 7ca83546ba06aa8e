package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// worker is a process of a job. It prints its name and pid, and notes each TERM in the file of its name. It ends
// when the test ends, or at a file of its name with ".end". Its second argument is what it does after a TERM.
const worker = `trap "echo TERM >>$DIR/$1; $2" TERM
echo "$1 $$"
exec >/dev/null 2>&1
while [ -d "$DIR" ] && [ ! -e "$DIR/$1.end" ]; do
	sleep 0.1 || :
	if [ -e "$DIR/$1.ping" ]; then echo >"$DIR/$1.pong"; fi
done
echo ended >>"$DIR/$1"
`

// The beginnings of a job. The first shell stands for a runner, and the second one for the script of the component.
const (
	asRunner = `"$FY" acquire --format shell --scope $S --for 1h --pid $$ --job-pid $$ >$DIR/vars; `
	asScript = `eval "$("$FY" acquire --format shell --scope $S --for 1h --job-pid $$)"; "$FY" renew --pid $$; `
)

// stoppedJob is a job whose lease may end early.
type stoppedJob struct {
	*steps
	sidecar *sidecartest.Sidecar
	dir     string
	pids    map[string]int // of the workers, by name
}

// patientWithSteps never kills a step while a test runs.
func patientWithSteps() sidecartest.Options {
	opts := neverBlocked()
	opts.Budget.KillGrace = 2 * time.Minute
	return opts
}

func newStoppedJob(t *testing.T, opts sidecartest.Options) *stoppedJob {
	s := sidecartest.Start(t, opts)
	j := &stoppedJob{steps: newSteps(t, s), sidecar: s, dir: t.TempDir(), pids: map[string]int{}}
	script := filepath.Join(t.TempDir(), "worker")
	require.NoError(t, os.WriteFile(script, []byte(worker), 0o600))
	j.env = append(j.env, "DIR="+j.dir, "WORK=sh "+script, "OTHER="+fleet)
	return j
}

// startWorkers returns when so many workers have set their traps.
func (j *stoppedJob) startWorkers(count int, script string) *program {
	j.t.Helper()
	p := j.start(script)
	for range count {
		name, text, _ := strings.Cut(p.hear(p.lines), " ")
		pid, err := strconv.Atoi(text)
		require.NoError(j.t, err)
		j.pids[name] = pid
	}
	return p
}

func (j *stoppedJob) forceRelease() {
	j.sidecar.Authority.ForceRelease(parse(j.t, prod), "alice", "test")
}

// outlastFor first waits for the renewals, without which the lease would end as that of a job that has gone.
func (j *stoppedJob) outlastFor() {
	(&tiedJob{steps: j.steps, sidecar: j.sidecar}).awaitRenewerAfter(0)
	j.sidecar.PassTime(time.Hour + time.Second)
}

func (j *stoppedJob) readNotes(name string) string {
	notes, _ := os.ReadFile(filepath.Join(j.dir, name)) // empty without a note
	return string(notes)
}

func (j *stoppedJob) awaitTerm(name string) {
	j.t.Helper()
	require.Eventually(j.t, func() bool { return j.readNotes(name) != "" }, patience, 10*time.Millisecond)
}

// awaitTraps returns when a worker has run the traps of all signals that were sent to it so far.
func (j *stoppedJob) awaitTraps(name string) {
	j.t.Helper()
	require.NoError(j.t, os.WriteFile(filepath.Join(j.dir, name+".ping"), nil, 0o600))
	require.Eventually(j.t, func() bool { return j.readNotes(name+".pong") != "" }, patience, 10*time.Millisecond)
}

// finishWorker lets a worker end, and returns its notes. A shell runs the trap of a pending signal before it ends.
func (j *stoppedJob) finishWorker(name string) string {
	j.t.Helper()
	require.NoError(j.t, os.WriteFile(filepath.Join(j.dir, name+".end"), nil, 0o600))
	awaitGone(j.t, j.pids[name])
	return j.readNotes(name)
}

func (j *stoppedJob) requireSpared(names ...string) {
	j.t.Helper()
	for _, name := range names {
		require.Equal(j.t, "ended\n", j.finishWorker(name), name)
	}
}

// awaitSurvivors returns when a search has found processes for each hold, and so has sent its signals.
func (j *stoppedJob) awaitSurvivors() {
	j.t.Helper()
	require.Eventually(j.t, func() bool {
		holds, _ := j.sidecar.Keeper.Holds(j.t.Context()) // none after an error
		for _, h := range holds {
			if h.Survivors == "" {
				return false
			}
		}
		return len(holds) > 0
	}, patience, 10*time.Millisecond)
}

func TestStepStop_SparesTheRunnerOtherJobsAndDaemons(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	runner := j.startWorkers(4, asRunner+`
		"$FY" acquire --format shell --scope $OTHER --for 1h --pid $$ --job-pid $$ >$DIR/other-vars
		(. $DIR/other-vars; exec $WORK other) &
		(. $DIR/vars; exec sh -c 'setsid $WORK service & (setsid $WORK adb &); $WORK step exit; echo next line') || :
		echo the runner goes on; wait`)

	j.forceRelease()

	require.Equal(t, "the runner goes on", runner.hear(runner.lines))
	require.Equal(t, prod, released(t, j.sidecar).Scope.String())
	require.Equal(t, "TERM\n", j.readNotes("step"))
	j.requireSpared("service", "adb", "other")
}

func TestStepStop_EndsTheScriptAtEachEarlyEnd(t *testing.T) {
	t.Parallel()
	for name, endEarly := range map[string]func(*stoppedJob){
		"a force release":   (*stoppedJob).forceRelease,
		"a newer job":       func(j *stoppedJob) { j.sidecar.Authority.Supersede(parse(j.t, prod)) },
		"a revoked session": func(j *stoppedJob) { j.sidecar.Authority.RevokeSession() },
		"an expiry":         func(j *stoppedJob) { j.sidecar.SkipToDeadline() },
		"the end of --for":  (*stoppedJob).outlastFor,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newStoppedJob(t, patientWithSteps())
			script := j.startWorkers(1, asScript+`$WORK step exit || :; echo next line`)

			endEarly(j)

			awaitGone(t, j.pids["step"])
			script.end()
			require.Empty(t, script.printed())
			require.NotContains(t, j.readNotes("step"), "ended")
		})
	}
}

func TestStepStop_SendsOneTermAndThenKills(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	j.startWorkers(1, strings.Replace(asRunner, "$S", "$S --scope $OTHER", 1)+`(. $DIR/vars; exec $WORK step) || :; exec $WORK runner`)

	j.forceRelease()
	j.sidecar.Authority.ForceRelease(parse(t, fleet), "alice", "test")
	j.awaitTerm("step")
	j.awaitSurvivors()
	j.sidecar.Stop()
	j.sidecar.Run()
	j.awaitSurvivors()
	require.Empty(t, j.sidecar.Authority.Releases(), "the next job waits for the step")
	j.awaitTraps("step") // the kill would hide a second TERM
	j.sidecar.PassTime(3 * time.Minute)

	awaitGone(t, j.pids["step"])
	require.Equal(t, "TERM\n", j.readNotes("step"))
}

func TestStepStop_GivesTheCommandOfAnInnerRunOneTerm(t *testing.T) {
	t.Parallel()
	for name, variables := range map[string]string{"outside CI": "", "in CI": "CI=true GITHUB_ACTIONS=true GITHUB_RUN_ID=1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newStoppedJob(t, patientWithSteps())
			j.env = append(j.env, strings.Fields(variables)...)
			runner := j.startWorkers(1, asRunner+`
				(. $DIR/vars; exec sh -c '"$FY" run --lock-only --scope $S -- $WORK command; echo next line') || :
				echo the runner goes on; exec $WORK runner`)

			j.forceRelease()

			require.Equal(t, "the runner goes on", runner.hear(runner.lines))
			j.awaitTerm("command")
			j.step(0, "sleep 1") // the time in which a second TERM would come; a slow machine can only hide that
			require.Equal(t, "TERM\nended\n", j.finishWorker("command"))
		})
	}
}

func TestStepStop_FollowsTheRootOfALaterRenew(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	j.acquire(fmt.Sprintf("--scope $S --for 1h --job-pid %d", j.startWorkers(1, "exec $WORK former").cmd.Process.Pid))
	j.startWorkers(1, `"$FY" renew --pid $$; $WORK step exit; true`)

	j.forceRelease()

	released(t, j.sidecar)
	require.Equal(t, "TERM\n", j.readNotes("step"))
	j.requireSpared("former")
}

func TestStepStop_SparesAnotherJobAfterAWrongJobPID(t *testing.T) {
	t.Parallel()
	const wrongAcquire = `eval "$("$FY" acquire --format shell --scope $S --for 1h --job-pid $WRONG)"; $WORK step`
	for name, start := range map[string]func(*stoppedJob){
		"an unrelated shell": func(j *stoppedJob) {
			j.startWorkers(1, `exec $WORK other`)
			j.startWorkers(1, fmt.Sprintf("WRONG=%d; %s", j.pids["other"], wrongAcquire))
		},
		"an ancestor with another id": func(j *stoppedJob) {
			j.env = append(j.env, "FORGEYARD_JOB_ID=other", "INNER="+wrongAcquire)
			j.startWorkers(2, `env -u FORGEYARD_JOB_ID WRONG=$$ sh -c "$INNER" & exec $WORK other`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newStoppedJob(t, patientWithSteps())
			start(j)

			j.forceRelease()

			require.NoError(t, os.WriteFile(filepath.Join(j.dir, "step.end"), nil, 0o600))
			released(t, j.sidecar)
			j.requireSpared("other")
		})
	}
}

func TestStepStop_SparesAnotherJobsScriptAboveTheEndedOwnOne(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	j.env = append(j.env, "FORGEYARD_JOB_ID=other", `INNER=eval "$("$FY" acquire --format shell --scope $S --for 1h --job-pid $WRONG)"`)
	other := j.startWorkers(1, `env -u FORGEYARD_JOB_ID WRONG=$$ sh -c "$INNER"; $WORK other; echo "the other job goes on"`)

	j.forceRelease()

	released(t, j.sidecar)
	require.NoError(t, os.WriteFile(filepath.Join(j.dir, "other.end"), nil, 0o600))
	require.Equal(t, "the other job goes on", other.hear(other.lines))
}

func TestAcquire_WarnsOfAWrongJobPID(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	const acquire = `"$FY" acquire --format shell --for 1h `

	_, said := j.step(0, acquire+`--scope $S --job-pid $$; true`)
	require.NotContains(t, said, "warning")

	j.startWorkers(1, `exec $WORK other`)
	_, said = j.step(0, fmt.Sprint(acquire, `--scope $OTHER --job-pid `, j.pids["other"]))
	require.Contains(t, said, "is neither the script nor the runner of this job")

	_, said = j.step(0, acquire+`--scope acme/custom:third --job-pid 2000000000`)
	require.Contains(t, said, "process 2000000000 does not run")
}

func TestStepStop_SparesAShellThatIsOnlyTheRunner(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	runner := j.startWorkers(1, `
		bash -c 'eval "$("$FY" acquire --format shell --scope $S --for 1h --job-pid $PPID)"; $WORK step exit; echo "the job goes on"' || true
		echo "the runner goes on"`)

	j.forceRelease()

	require.Equal(t, "the runner goes on", runner.hear(runner.lines))
}

func TestStepStop_SparesASubshellOfAnotherJob(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	script := j.startWorkers(2, `
		branch() { eval "$("$FY" acquire --format shell --scope $1 --lineage $2 --for 1h --job-pid $$)"; $WORK $2 exit; echo "$2 goes on"; }
		branch $S step & branch $OTHER other & wait`)

	j.forceRelease()

	released(t, j.sidecar)
	require.Equal(t, "TERM\n", j.readNotes("step"))
	j.requireSpared("other")
	require.Equal(t, "other goes on", script.hear(script.lines))
}

func TestStepStop_KeepsTheRunnerAsRootAfterARenew(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	j.startWorkers(1, asRunner+`
		(. $DIR/vars; exec sh -c '"$FY" renew --pid $$; true')
		(. $DIR/vars; exec $WORK step exit) || :; exec $WORK runner`)

	j.forceRelease()

	j.awaitTerm("step")
}

func TestStepStop_SignalsNothingAtOtherEnds(t *testing.T) {
	t.Parallel()
	release := func(j *stoppedJob) { j.step(0, `. $DIR/vars; "$FY" release`) }
	endRenewals := func(j *stoppedJob) {
		for len(j.sidecar.Authority.Releases()) == 0 {
			j.sidecar.PassTime(time.Minute)
		}
	}
	for name, c := range map[string]struct {
		flags string
		end   func(*stoppedJob)
	}{
		"a release":           {"--job-pid $$", release},
		"a job that has gone": {"--job-pid $$", endRenewals},
		"a plain acquire":     {"--pid $$", (*stoppedJob).forceRelease},
		"--ends-with-job":     {"--pid $$ --ends-with-job", (*stoppedJob).forceRelease},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newStoppedJob(t, patientWithSteps())
			j.startWorkers(1, `"$FY" acquire --format shell --scope $S --for 12h `+c.flags+` >$DIR/vars; . $DIR/vars; $WORK step; true`)

			c.end(j)

			released(t, j.sidecar)
			j.requireSpared("step")
		})
	}
}

func TestStepStop_KeepsTheGrace(t *testing.T) {
	t.Parallel()
	opts := patientWithSteps()
	opts.Grace = 30 * time.Minute
	j := newStoppedJob(t, opts)
	j.startWorkers(1, asScript+`$WORK step; true`)

	j.sidecar.SkipToDeadline()
	j.sidecar.Authority.SetSilent(false)

	j.step(0, `until "$FY" sidecar status -o json | grep -q '"state": *"owned"'; do sleep 0.1; done`)
	j.requireSpared("step")
}

func TestStepStop_SparesAStepThatStartsLater(t *testing.T) {
	t.Parallel()
	j := newStoppedJob(t, patientWithSteps())
	runner := j.startWorkers(1, asRunner+`. $DIR/vars; sh -c '$WORK step; true' || :; $WORK cleanup`)

	j.forceRelease()
	_, text, _ := strings.Cut(runner.hear(runner.lines), " ")
	cleanup, err := strconv.Atoi(text)
	require.NoError(t, err)
	j.pids["cleanup"] = cleanup
	j.awaitTerm("step")
	require.NoError(t, syscall.Kill(j.pids["step"], syscall.SIGKILL))

	released(t, j.sidecar)
	j.requireSpared("cleanup")
}
