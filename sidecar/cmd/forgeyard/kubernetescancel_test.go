package main

import (
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// inPod starts a stage as GitLab's Kubernetes executor does: with "&", from a shell that then exits. The stage
// begins when that shell is gone.
const inPod = `exec setsid sh -c '(while grep -qs "^State:.[^Z]" /proc/$$/status; do sleep 0.05; done; bash "$STAGE" | cat) &'`

// scriptLine prints the pid of a script and runs a line in it. A cancel in a pod signals that script alone.
func scriptLine(line string) string {
	return "bash -c " + show.QuoteForShell("echo $$; "+line+"; :")
}

func (s gitLabStage) hearPID() int {
	s.t.Helper()
	pid, err := strconv.Atoi(s.hear(s.lines))
	require.NoError(s.t, err)
	return pid
}

func TestKubernetesCancel_ReachesTheRun(t *testing.T) {
	t.Parallel()
	const command = `perl -e '$| = 1; $SIG{TERM} = sub { print "term\n"; exit }; print "ready\n"; sleep 1 while 1'`
	const running = `"$FY" run --scope $S -- ` + command
	const waiting = `"$FY" run --scope $S --wait 1h -- echo deployed 2> >(read -r; echo ready; cat >&2)`
	for name, c := range map[string]struct {
		line string
		want []string
	}{
		"waiting":             {line: waiting},
		"running":             {line: running, want: []string{"term"}},
		"in a further script": {line: "bash -c " + show.QuoteForShell(running+"; :"), want: []string{"term"}},
		"in a subshell":       {line: "(" + running + "; :)", want: []string{"term"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGitLabRunner(t)
			if c.line == waiting {
				r.sidecar.Authority.Occupy(parse(t, prod))
			}
			stage := r.startStage(inPod, scriptLine(c.line))
			script := stage.hearPID()
			require.Equal(t, "ready", stage.hear(stage.lines))

			require.NoError(t, syscall.Kill(script, syscall.SIGTERM))

			require.ElementsMatch(t, c.want, stage.finish(), stage.stderr())
			require.Contains(t, stage.stderr(), "the shell of this CI step was killed")
		})
	}
}

func TestKubernetesCancel_ReleasesAfterTheScript(t *testing.T) {
	t.Parallel()
	const release = `GITLAB_CI=true FORGEYARD_CANCELLED_AT=now "$FY" release 2>&1`
	for name, c := range map[string]struct {
		afterScript string
		restarts    bool
	}{
		"a plain after_script":        {afterScript: release},
		"an after_script that renews": {afterScript: `"$FY" renew; ` + release},
		"a restart of the sidecar":    {afterScript: release, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newTiedJob(t, "")
			_, renewer := j.startScript(waitingScript)

			after := j.start(`exec setsid sh -ec '` + c.afterScript + `'`)

			require.Contains(t, after.hear(after.lines), "is released when the last process")
			code, said := after.end()
			require.Zero(t, code, said)
			if c.restarts {
				j.sidecar.Stop()
				j.sidecar.Run()
				j.step(0, `"$FY" sidecar status --wait 1m`)
			}
			j.requireKept()
			j.finish()
			awaitGone(t, renewer)
			for passed := time.Duration(0); len(j.sidecar.Authority.Releases()) == 0; passed += time.Minute {
				require.Less(t, passed, time.Hour, "the lease has outlasted its job")
				j.sidecar.PassTime(time.Minute)
			}
			require.Equal(t, lease.JobCancelled, released(t, j.sidecar).Result.Interruption)
		})
	}
}

func TestRelease_DoesNotWaitForAScriptWithoutACancel(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	j.startScript(waitingScript)

	after := j.start(`GITLAB_CI=true "$FY" release 2>&1`)

	require.Regexp(t, "is released$", after.hear(after.lines))
	require.Empty(t, released(t, j.sidecar).Result.Interruption)
}

// On Gitea, the Action renews for as long as the runner lives.
func TestRelease_DoesNotWaitForRenewalsOutsideGitLab(t *testing.T) {
	t.Parallel()
	j := newTiedJob(t, "")
	j.startScript(waitingScript)

	post := j.start(`GITHUB_ACTIONS=true FORGEYARD_CANCELLED_AT=now "$FY" release 2>&1`)

	require.Regexp(t, "is released$", post.hear(post.lines))
	require.Equal(t, lease.JobCancelled, released(t, j.sidecar).Result.Interruption)
}
