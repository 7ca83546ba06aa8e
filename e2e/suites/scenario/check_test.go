package scenario_test

import (
	"os"
	"path/filepath"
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
func (w *tenure) killMigration(j *freezable) (id string) {
	w.t.Helper()
	require.NoError(w.t, syscall.Kill(j.command, syscall.SIGKILL))
	j.ends()
	w.left("its outcome is not unknown", func(e client.Evidence) bool {
		if len(e.Effects) > 0 {
			id = e.Effects[0].Effect.ID
		}
		return id != "" && unknown(e)
	})
	return id
}

func TestI6_ACheckReopensAScopeOnlyIfItPasses(t *testing.T) {
	t.Parallel()
	w := newTenure(t, checkAllowed())
	id := w.killMigration(w.freezable(w.worker, orders, "sleep 1000; true"))
	evidence := filepath.Join(t.TempDir(), "evidence.json")

	said := w.runs(w.other, "", "", "--scope", orders, "--check", "cat > "+evidence+"; echo half done; exit 3").ends(118)
	require.Contains(t, said, "half done")
	require.Contains(t, said, "exit code 3")
	w.left("it is not blocked as before", unknown)
	text, err := os.ReadFile(evidence)
	require.NoError(t, err)
	require.Regexp(t, `"id": ?"`+id+`"`, string(text))

	require.Contains(t, w.runs(w.other, "", "", "--scope", orders, "--check", "echo succeeded "+id[1:]).ends(118), "ambiguous line")
	w.left("an ambiguous line has resolved the effect", unknown)

	job := w.runs(w.other, "", "", "--scope", orders, "--check", `echo "schema 42, key $FORGEYARD_HOLD_KEY"; echo succeeded `+id)
	require.Empty(t, job.started()[len("started"):], "standard output belongs to the job")
	job.ends(0)
	log := w.operate("concurrency", "audit", orders, "--output", "json")
	require.Contains(t, log, "the check has passed: schema 42, key ***")
	require.Contains(t, log, "effect "+id+" succeeded")

	w.runs(w.other, "", "", "--scope", orders, "--check", "exit 1").ends(0) // an open scope needs no check
}

func TestI6_RunsThatWaitCheckWhatTheirPredecessorLeaves(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"plain": nil, "patient": {"--patient"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTenure(t, checkAllowed())
			first := w.freezable(w.worker, orders, "sleep 1000; true")
			checks := filepath.Join(t.TempDir(), "checks")
			var jobs []*command
			for range 2 {
				job := w.runs(w.other, "", "", append([]string{"--scope", orders, "--wait", "5m", "--check", "echo once >> " + checks}, flags...)...)
				job.request()
				require.NoError(t, job.in.Close())
				jobs = append(jobs, job)
			}
			require.NoError(t, syscall.Kill(first.command, syscall.SIGKILL))
			for _, job := range jobs {
				job.started()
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
	w.killMigration(w.freezable(w.worker, orders, "sleep 1000; true"))
	require.Contains(t, w.runs(w.other, "", "", "--scope", orders, "--check", "touch "+ran).ends(118), "check: allowed")

	w = newTenure(t, checkAllowed())
	node := w.sidecar(cluster.SidecarConfig{Node: "node-c", Session: quick()})
	c, err := client.Dial(node.Socket)
	require.NoError(t, err)
	defer c.Close()
	s, err := scope.Parse(orders)
	require.NoError(t, err)
	_, err = c.Acquire(t.Context(), s)
	require.NoError(t, err)
	require.NoError(t, node.Kill())
	w.left("it was not blocked", blocked)
	require.Contains(t, w.runs(w.other, "", "", "--scope", orders, "--check", "touch "+ran).ends(118), "node node-c has not reported")
	require.NoFileExists(t, ran)
}
