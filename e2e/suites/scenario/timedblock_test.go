package scenario_test

import (
	"bufio"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func reopenAfter(d time.Duration) map[string]any {
	rule := map[string]any{"match": "*/environment:*", "reopen_after": d.String()}
	return map[string]any{"version": 1, "rules": []any{rule}}
}

func TestTimedBlock_EndsByItself(t *testing.T) {
	t.Parallel()
	const prod, after = "acme/environment:prod", 2 * time.Second
	nextJobs := []string{
		"forgeyard run --wait 5m --scope " + prod + " true",
		`eval "$(forgeyard acquire --for 1h --wait 5m --scope ` + prod + `)"; forgeyard release`,
	}
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			b := startWith(t, store, reopenAfter(after))
			node := b.startNodeWithServers(t, longSession())
			for _, next := range nextJobs {
				began := time.Now()
				b.cancelWithEightConnections(t, node, prod, "")

				printed := b.runScriptAsJob(node, 0, next)
				require.GreaterOrEqual(t, time.Since(began), after)
				require.Contains(t, printed, prod+" was reopened without a check, 2s after an unclean end: "+adasJob)
				require.NotContains(t, b.runScriptAsJob(node, 0, next), "without a check", "only the first job is told")
			}
			require.Equal(t, 2, strings.Count(b.MustRun("audit", prod), "the time of reopen_after, 2s, has passed"))
			require.NotContains(t, b.MustRun("audit", prod, "--people"), "scope-reopened")
		})
	}
}

func TestTimedBlock_SaysWhenItEndsAndHowToEndItNow(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	b := startWith(t, "sqlite", reopenAfter(30*time.Minute))
	node := b.startNodeWithServers(t, longSession())
	b.cancelWithEightConnections(t, node, prod, "")

	require.Contains(t, b.runScriptAsJob(node, 118, "forgeyard run --scope "+prod+" true"), "The block ends by itself at ")
	require.Contains(t, b.runScriptAsJob(node, 113, "forgeyard run --wait 6s --scope "+prod+" true"), "the wait ended while the scope was reopening")
	for _, way := range b.bothWays() {
		require.Contains(t, b.runScriptAsJob(node, 0, "forgeyard blocked"+way), "It reopens by itself in about ")
		require.Contains(t, b.runScriptAsJob(node, 0, "forgeyard explain "+prod+way), "It reopens by itself in about ")
		var explained struct {
			ReopensIn string `json:"reopens_in"`
		}
		require.NoError(t, json.Unmarshal([]byte(b.runScriptAsJob(node, 0, "forgeyard explain -o json "+prod+way)), &explained))
		require.Regexp(t, `^1\d\d\ds$`, explained.ReopensIn)
	}
	b.reopenAsAWaiterAdvises(t, node, prod)
}

// reopenAsAWaiterAdvises starts a job that waits for a timed block, and runs the command in its log.
func (b *bench) reopenAsAWaiterAdvises(t *testing.T, node *cluster.Sidecar, scope string) {
	t.Helper()
	waiter := b.Command("run", "--socket", node.Socket, "--wait", "1h", "--scope", scope, "true")
	stderr, err := waiter.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, waiter.Start())
	log := bufio.NewReader(stderr)
	waits, err := log.ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, waits, "The block ends by itself at ")

	b.runScriptAsJob(node, 0, strings.TrimSuffix(findAdvisedReopen(t, waits), "`"))
	rest, err := io.ReadAll(log)
	require.NoError(t, err)
	require.NoError(t, waiter.Wait(), "%s", rest)
	require.NotContains(t, string(rest), "without a check")
}

func TestTimedBlock_AdvisesACommandWithTheOutcomeThatAnOrdinalNeeds(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	b := startWith(t, "sqlite", reopenAfter(30*time.Minute))
	node := b.startNodeWithServers(t, longSession())
	b.runScriptAsJob(node, 137, runAsAda+prod+` --ordinal 5 sh -c 'kill -9 $$'`)

	b.reopenAsAWaiterAdvises(t, node, prod)
}

func TestTimedBlock_IsNotForADeclaredEffect(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	b := startWith(t, "sqlite", reopenAfter(time.Second))
	node := b.startNodeWithServers(t, longSession())
	b.runScriptAsJob(node, 137, runAsAda+prod+` forgeyard effect --provider git --operation push -- sh -c 'kill -9 $$'`)

	refused := b.runScriptAsJob(node, 118, "forgeyard run --wait 5m --scope "+prod+" true")
	require.Contains(t, refused, "push")
	require.NotContains(t, refused, "by itself")
}
