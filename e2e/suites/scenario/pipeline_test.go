package scenario_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const keptScope = "acme/environment:prod"

// job runs a job of a pipeline on the kept scope.
func (q *queue) job(node int, pipeline string, flags ...string) *command {
	return q.runs(node, "", append([]string{"--scope", keptScope, "--lineage", pipeline}, flags...)...)
}

// The machine of the plan is stopped before the apply. A third job waits all the while.
func TestAPipelineKeepsItsScopeFromPlanToApplyOnAnotherMachine(t *testing.T) {
	onBoth(t, func(q *queue) {
		t := q.t
		plan := q.job(0, "pipeline-77", "--keep-for", "2h", "--link", "https://ci.example.com/runs/77", "--by", "dev-1")
		plan.started()
		third := q.wait(1, q.scope(keptScope), 1, client.Priority(9))
		require.Contains(t, plan.ends(0), keptScope+" is kept for the next job of pipeline-77 until ")
		require.NoError(t, q.nodes[0].Stop())

		require.Regexp(t, `is kept for the next job of pipeline-77 until \d{4}-.*started by dev-1, https://ci.example.com/runs/77`, q.job(1, "pipeline-78").ends(113))
		require.Contains(t, q.job(1, "pipeline-78", "--if-kept", "--wait", "1h").ends(117), "no keep is on record")

		test := q.job(1, "pipeline-77", "--if-kept", "--keep-for", "1h")
		test.started()
		test.ends(0)
		apply := q.take(1, q.scope(keptScope), client.Lineage("pipeline-77"), client.IfKept())
		q.release(apply)
		require.Greater(t, third.granted().Token(), apply.Token())
		require.Contains(t, q.job(1, "pipeline-77", "--if-kept", "--wait", "1h").ends(117), "which has not kept the scope again")
	})
}

func TestAKeepThatRunsOutGoesToAWaiterAndTheApplyIsRefused(t *testing.T) {
	onBoth(t, func(q *queue) {
		plan := q.job(0, "pipeline-77", "--keep-for", "1s")
		plan.started()
		third := q.wait(1, q.scope(keptScope), 1)
		plan.ends(0)
		q.release(third.granted())
		require.Contains(q.t, q.job(0, "pipeline-77", "--if-kept").ends(117), "its keep ran out at ")
	})
}

func TestAPipelineGivesItsKeepBack(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	giveBack := func(pipeline string) string {
		out, err := exec.CommandContext(t.Context(), filepath.Join(q.b.opts.Bin, "forgeyard"),
			"give-back", "--socket", q.nodes[1].Socket, "--scope", keptScope, "--lineage", pipeline).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.Contains(t, q.job(0, "pipeline-77", "--keep-for", "25h").ends(117), "must be at most 24h0m0s, the max_keep of "+keptScope)
	plan := q.job(0, "pipeline-77/eu", "--keep-for", "2h")
	plan.started()
	require.Contains(t, giveBack("pipeline-77"), "nothing to give back", "a job that runs is no keep")
	require.Contains(t, plan.ends(117), "before this job had ended")
	again := q.job(0, "pipeline-77/eu", "--keep-for", "2h")
	again.started()
	again.ends(0)
	require.Contains(t, giveBack("pipeline-78"), "nothing to give back")

	third := q.wait(1, q.scope(keptScope), 1)
	require.Contains(t, giveBack("pipeline-77"), "was given back")
	q.release(third.granted())
	require.Contains(t, q.job(0, "pipeline-77/eu", "--if-kept").ends(117), "its keep was given back at ")
}

func TestOnlyAHoldThatHasSucceededKeepsItsScope(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	s, keeps := q.scope(keptScope), []client.Option{client.Lineage("pipeline-77"), client.KeepFor(waitTimeout)}
	q.release(q.take(0, s, keeps...))
	q.release(q.take(1, s))

	plan := q.take(0, s, keeps...)
	inner := q.take(0, s, client.Lineage("pipeline-77/inner"))
	_, err := plan.Release(within(t, waitTimeout), client.Succeeded())
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused, "the lease goes on under the inner hold")
	require.Equal(t, string(ownership.NotKept), refused.Reason)
	require.Zero(t, plan.KeptUntil())
	_, err = inner.Release(within(t, waitTimeout), client.Succeeded())
	require.NoError(t, err)
	q.release(q.take(1, s))
}
