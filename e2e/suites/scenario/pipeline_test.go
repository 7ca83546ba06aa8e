package scenario_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const keptScope = "acme/environment:prod"

// startJob runs a job of a pipeline on the kept scope.
func (q *queue) startJob(node int, pipeline string, flags ...string) *command {
	return q.startRun(node, "", append([]string{"--scope", keptScope, "--lineage", pipeline}, flags...)...)
}

// The machine of the plan is stopped before the apply. A third job waits all the while.
func TestAPipelineKeepsItsScopeFromPlanToApplyOnAnotherMachine(t *testing.T) {
	onBoth(t, func(q *queue) {
		t := q.t
		plan := q.startJob(0, "pipeline-77", "--keep-for", "2h", "--link", "https://ci.example.com/runs/77", "--by", "dev-1")
		plan.waitUntilStarted()
		third := q.enqueue(1, q.parseScope(keptScope), 1, client.Priority(9))
		require.Contains(t, plan.requireExit(0), keptScope+" is kept for the next job of pipeline-77 until ")
		require.NoError(t, q.nodes[0].Stop())

		require.Regexp(t, `is kept for the next job of pipeline-77 until \d{4}-.*started by dev-1, https://ci.example.com/runs/77`, q.startJob(1, "pipeline-78").requireExit(113))
		require.Contains(t, q.startJob(1, "pipeline-78", "--if-kept", "--wait", "1h").requireExit(117), "no keep is on record")

		test := q.startJob(1, "pipeline-77", "--if-kept", "--keep-for", "1h")
		test.waitUntilStarted()
		test.requireExit(0)
		apply := q.acquire(1, q.parseScope(keptScope), client.Lineage("pipeline-77"), client.IfKept())
		q.release(apply)
		require.Greater(t, third.waitForGrant().Token(), apply.Token())
		require.Contains(t, q.startJob(1, "pipeline-77", "--if-kept", "--wait", "1h").requireExit(117), "which has not kept the scope again")
	})
}

func TestAKeepThatRunsOutGoesToAWaiterAndTheApplyIsRefused(t *testing.T) {
	onBoth(t, func(q *queue) {
		plan := q.startJob(0, "pipeline-77", "--keep-for", "1s")
		plan.waitUntilStarted()
		third := q.enqueue(1, q.parseScope(keptScope), 1)
		plan.requireExit(0)
		q.release(third.waitForGrant())
		require.Contains(q.t, q.startJob(0, "pipeline-77", "--if-kept").requireExit(117), "its keep ran out at ")
	})
}

func TestAPipelineGivesItsKeepBack(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	giveBack := func(pipeline string) string {
		out, err := q.b.Command("give-back", "--socket", q.nodes[1].Socket, "--scope", keptScope, "--lineage", pipeline).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.Contains(t, q.startJob(0, "pipeline-77", "--keep-for", "25h").requireExit(117), "must be at most 24h0m0s, the max_keep of "+keptScope)
	plan := q.startJob(0, "pipeline-77/eu", "--keep-for", "2h")
	plan.waitUntilStarted()
	require.Contains(t, giveBack("pipeline-77"), "nothing to give back", "a job that runs is no keep")
	require.Contains(t, plan.requireExit(117), "before this job had ended")
	again := q.startJob(0, "pipeline-77/eu", "--keep-for", "2h")
	again.waitUntilStarted()
	again.requireExit(0)
	require.Contains(t, giveBack("pipeline-78"), "nothing to give back")

	third := q.enqueue(1, q.parseScope(keptScope), 1)
	require.Contains(t, giveBack("pipeline-77"), "was given back")
	q.release(third.waitForGrant())
	require.Contains(t, q.startJob(0, "pipeline-77/eu", "--if-kept").requireExit(117), "its keep was given back at ")
}

func TestOnlyAHoldThatHasSucceededKeepsItsScope(t *testing.T) {
	t.Parallel()
	q := startQueue(t, "sqlite")
	s, keeps := q.parseScope(keptScope), []client.Option{client.Lineage("pipeline-77"), client.KeepFor(waitTimeout)}
	q.release(q.acquire(0, s, keeps...))
	q.release(q.acquire(1, s))

	plan := q.acquire(0, s, keeps...)
	inner := q.acquire(0, s, client.Lineage("pipeline-77/inner"))
	_, err := plan.Release(timeoutContext(t, waitTimeout), client.Succeeded())
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused, "the lease goes on under the inner hold")
	require.Equal(t, string(ownership.NotKept), refused.Reason)
	require.Zero(t, plan.KeptUntil())
	_, err = inner.Release(timeoutContext(t, waitTimeout), client.Succeeded())
	require.NoError(t, err)
	q.release(q.acquire(1, s))
}
