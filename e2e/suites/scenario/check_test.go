package scenario_test

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func checkAllowed() map[string]any {
	return map[string]any{"match": "acme/migration:*", "why": "scenarios", "check": "allowed"}
}

// killMigration kills the command of a run, which blocks its scope with one unknown effect. It returns the
// id of that effect.
func (w *holderAndWaiter) killMigration(j *freezableRun) (id string) {
	w.t.Helper()
	require.NoError(w.t, syscall.Kill(j.command, syscall.SIGKILL))
	j.waitForExit()
	return w.findUnknownEffect()
}

// findUnknownEffect waits until the scope is blocked by an effect, and returns its id.
func (w *holderAndWaiter) findUnknownEffect() (id string) {
	w.t.Helper()
	w.waitForEvidence("its outcome is not unknown", func(e client.Evidence) bool {
		if len(e.Effects) > 0 {
			id = e.Effects[0].Effect.ID
		}
		return id != "" && hasOneUnknownEffect(e)
	})
	return id
}

// Promise: forgeyard run --check runs its check exactly when the block is its job's only obstacle, the policy allows a
// check, and every node that held the scope has reported. The scope reopens only if the check exits with 0. An effect
// that the check does not name stays unknown, and its key stays refused. A check opens no quarantine.
// Limit: Forgeyard trusts the exit code of the check. A service may still work on a request whose outcome is unknown.
func TestI6_ACheckReopensAScopeOnlyIfItPasses(t *testing.T) {
	t.Parallel()
	w := newTenure(t, checkAllowed())
	id := w.killMigration(w.startFreezableRun(w.worker, orders, "sleep 1000; true"))
	evidence := filepath.Join(t.TempDir(), "evidence.json")

	said := w.startRun(w.other, "", "", "--scope", orders, "--check", "cat > "+evidence+"; echo half done; exit 3").requireExit(118)
	require.Contains(t, said, "half done")
	require.Contains(t, said, "exit code 3")
	w.waitForEvidence("it is not blocked as before", hasOneUnknownEffect)
	text, err := os.ReadFile(evidence)
	require.NoError(t, err)
	require.Regexp(t, `"id": ?"`+id+`"`, string(text))

	require.Contains(t, w.startRun(w.other, "", "", "--scope", orders, "--check", "echo succeeded "+id[1:]).requireExit(118), "ambiguous line")
	w.waitForEvidence("an ambiguous line has resolved the effect", hasOneUnknownEffect)

	w.startRun(w.other, "", "", "--scope", orders, "--check", "trap 'exit 0' INT; kill -INT 0; sleep 1000").requireExit(130) // as Ctrl-C does
	w.waitForEvidence("a cancelled check has reopened the scope", hasOneUnknownEffect)

	job := w.startRun(w.other, "", "", "--scope", orders, "--check", `echo "schema 42, key $FORGEYARD_HOLD_KEY"; echo succeeded `+id)
	require.Empty(t, job.waitUntilStarted()[len("started"):], "standard output belongs to the job")
	job.requireExit(0)
	log := w.MustRun("concurrency", "audit", orders, "--output", "json")
	require.Contains(t, log, "the check has passed: schema 42, key ***")
	require.Contains(t, log, "effect "+id+" succeeded")

	w.startRun(w.other, "", "", "--scope", orders, "--check", "exit 1").requireExit(0) // an open scope needs no check
}

func TestI7_ACheckFreesOnlyTheKeyThatItNamesAsFailed(t *testing.T) {
	t.Parallel()
	w := newTenure(t, checkAllowed())
	pushes := filepath.Join(t.TempDir(), "pushes")
	push := func(key, check string) {
		run := w.Command("run", "--socket", w.worker.Socket, "--scope", orders, "--check", check, "--",
			w.Forgeyard(), "effect", "--provider", "git", "--operation", "push", "--key", key, "--", "sh", "-c", "echo "+key+" >> "+pushes+"; exit 9")
		out, _ := run.CombinedOutput() // it always fails
		t.Log(string(out))
	}
	push("v1", "true")
	push("v1", "true")
	push("v2", "true")
	push("v2", "echo failed "+w.findUnknownEffect())
	text, err := os.ReadFile(pushes)
	require.NoError(t, err)
	require.Equal(t, "v1\nv2\nv2\n", string(text))
}

func TestCheck_APatientRunChecksWhenAFreezeIsLifted(t *testing.T) {
	t.Parallel()
	w := newTenure(t, checkAllowed())
	w.killMigration(w.startFreezableRun(w.worker, orders, "sleep 1000; true"))
	w.MustRun("freeze", orders, "--until", "1h", "--reason", "incident")
	ran := filepath.Join(t.TempDir(), "ran")
	require.Contains(t, w.startRun(w.other, "", "", "--scope", orders, "--check", "touch "+ran).requireExit(118), "frozen by")
	job := w.startRun(w.other, "", "$(grep SigIgn /proc/$$/status)", "--scope", orders, "--patient", "--wait", "5m", "--check", "touch "+ran)
	job.waitUntilQueued()
	require.NoFileExists(t, ran)

	w.MustRun("unfreeze", orders, "--reason", "over")
	ignored, err := strconv.ParseUint(strings.Fields(job.waitUntilStarted())[1], 16, 64)
	require.NoError(t, err)
	require.Zero(t, ignored&(1<<(syscall.SIGTTIN-1)|1<<(syscall.SIGTTOU-1)), "the command ignores what the run did for its check")
	job.requireExit(0)
	require.FileExists(t, ran)
}

func TestCheck_APatientRunChecksWhenThePolicyAllowsIt(t *testing.T) {
	t.Parallel()
	w := newTenure(t)
	w.killMigration(w.startFreezableRun(w.worker, orders, "sleep 1000; true"))
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	run := exec.CommandContext(ctx, w.Forgeyard(), "run", "--socket", w.other.Socket, "--scope", orders,
		"--patient", "--wait", "5m", "--check", "true", "--", "true")
	errs, err := run.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, run.Start())
	refusals := 0
	for lines := bufio.NewScanner(errs); lines.Scan(); {
		if strings.Contains(lines.Text(), "check: allowed") {
			refusals++
			require.NoError(t, w.Authority.Reconfigure("policy", map[string]any{"version": 2, "rules": []any{checkAllowed()}}))
		}
	}
	require.NoError(t, run.Wait())
	require.Equal(t, 1, refusals)
}

func TestI6_RunsThatWaitCheckWhatTheirPredecessorLeaves(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"plain": nil, "patient": {"--patient"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTenure(t, checkAllowed())
			first := w.startFreezableRun(w.worker, orders, "sleep 1000; true")
			checks := filepath.Join(t.TempDir(), "checks")
			var jobs []*command
			for range 2 {
				job := w.startRun(w.other, "", "", append([]string{"--scope", orders, "--wait", "5m", "--check", "echo once >> " + checks}, flags...)...)
				job.waitUntilQueued()
				require.NoError(t, job.in.Close())
				jobs = append(jobs, job)
			}
			require.NoError(t, syscall.Kill(first.command, syscall.SIGKILL))
			for _, job := range jobs {
				job.waitUntilStarted()
				require.NoError(t, job.cmd.Wait(), job.errs.String())
			}
			text, err := os.ReadFile(checks)
			require.NoError(t, err)
			require.Equal(t, "once\n", string(text))
		})
	}
}

func TestI6_ACheckDoesNotRunUnlessThePolicyAllowsItAndTheNodeHasReported(t *testing.T) {
	t.Parallel()
	ran := filepath.Join(t.TempDir(), "ran")
	w := newTenure(t)
	w.killMigration(w.startFreezableRun(w.worker, orders, "sleep 1000; true"))
	require.Contains(t, w.startRun(w.other, "", "", "--scope", orders, "--check", "touch "+ran).requireExit(118), "check: allowed")

	w = newTenure(t, checkAllowed())
	node := w.StartSidecar(cluster.SidecarConfig{Node: "node-c", Session: shortSession()})
	c, err := client.Dial(node.Socket)
	require.NoError(t, err)
	defer c.Close()
	s, err := scope.Parse(orders)
	require.NoError(t, err)
	_, err = c.Acquire(t.Context(), s)
	require.NoError(t, err)
	require.NoError(t, node.Kill())
	w.waitForEvidence("it was not blocked", isBlocked)
	require.Contains(t, w.startRun(w.other, "", "", "--scope", orders, "--check", "touch "+ran).requireExit(118), "node node-c has not reported")
	require.NoFileExists(t, ran)
}
