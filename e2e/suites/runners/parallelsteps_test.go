package runners_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFencedSteps_TakeTurnsIfTheyRunSideBySide(t *testing.T) {
	t.Parallel()
	const (
		first      = "# background\nBASH_ENV=$FORGEYARD_BASH_ENV exec bash build.sh"
		awaitFirst = "until [ -e build.work ]; do sleep 0.1; done\n"
	)
	var rows []scenario
	for kind, second := range map[string]string{
		"bash": "BASH_ENV=$FORGEYARD_BASH_ENV exec bash deploy.sh",
		"node": "NODE_OPTIONS=$FORGEYARD_NODE_OPTIONS exec node deploy.cjs",
	} {
		for wait, firstTakes := range map[string]time.Duration{
			"1h": 65 * time.Second,
			"1s": 40 * time.Second, // the second step waits for a minute all the same
		} {
			rows = append(rows, scenario{kind + "/wait=" + wait, func(t *testing.T, ready func()) {
				d := newDeploymentOfOwnTeam(t)
				d.writeFile("repo/deploy.cjs", `require("node:child_process").execFileSync("./deploy.sh")`)
				d.letFinish(deploy)
				d.startWorker([]inputs{{"scope": d.scope, "wait": wait}}, first, awaitFirst+second).awaitLog(waiting)
				ready()

				d.awaitWork(build, firstTakes)
				d.letFinish(build)

				require.True(t, d.awaitExit())
				require.Less(t, d.readLastWork(build), d.readLastWork(deploy))
			}})
		}
	}
	runScenarios(t, rows)
}
