package scenario_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

// runScriptAsJob runs a shell script with the sidecar s and without an operator's file.
func (b *bench) runScriptAsJob(s *cluster.Sidecar, code int, script string) string {
	b.t.Helper()
	if defaultpath.Of(nil).OperatorConfig() != "" {
		b.t.Skip("this machine has an operator's file, which is found first")
	}
	cmd := exec.CommandContext(timeoutContext(b.t, waitTimeout), "sh", "-ec", script)
	cmd.Env = []string{"PATH=" + b.Bin + string(filepath.ListSeparator) + os.Getenv("PATH"), defaultpath.SocketVariable + "=" + s.Socket}
	out, _ := cmd.CombinedOutput() // the exit code is compared
	require.Equal(b.t, code, cmd.ProcessState.ExitCode(), "%s\n%s", script, out)
	return string(out)
}

func findRequestID(t *testing.T, message string) string {
	t.Helper()
	found := regexp.MustCompile("`forgeyard explain (\\w{26})`").FindStringSubmatch(message)
	require.NotNil(t, found, message)
	return found[1]
}

func TestAJobExplainsItsOwnRequestsWithoutCredentials(t *testing.T) {
	onBoth(t, func(q *queue) {
		const prod, explain = "acme/environment:prod", "forgeyard concurrency explain "
		own, other := q.nodes[0], q.nodes[1]
		q.startRun(1, "", "--scope", prod, "--holder", "run:web").waitUntilStarted()
		refused := findRequestID(q.t, q.b.runScriptAsJob(own, 113, "forgeyard run --scope "+prod+" true"))
		require.Regexp(q.t, `(?s)refused at .*: busy\n.*└─ run:web on node-b, holder of `+prod, q.b.runScriptAsJob(own, 0, explain+refused))
		waiting := q.startRun(0, "", "--scope", prod, "--wait", "1h").waitUntilQueued()
		require.Contains(q.t, q.b.runScriptAsJob(own, 0, explain+waiting), "position 1")
		require.Contains(q.t, q.b.runScriptAsJob(own, 0, `forgeyard run --scope acme/custom:x sh -c '`+explain+`$FORGEYARD_LEASE'`), "was granted acme/custom:x")

		for _, id := range []string{refused, waiting, ulid.Make().String()} {
			require.Equal(q.t, `forgeyard: authority: id "`+id+`": node node-b has no request or lease with this id. `+
				"Run the command on the machine of the job, or as an operator (--config)\n", q.b.runScriptAsJob(other, 2, explain+id))
		}
		require.Regexp(q.t, `(?s)is owned .*held by run:web on node-b`, q.b.runScriptAsJob(own, 0, explain+prod))
	})
}

// The holder of the job's scope waits for a scope of another tenant, and for one that the job's node may not acquire.
func TestAJobLearnsNothingOfScopesThatItsNodeCannotAcquire(t *testing.T) {
	t.Parallel()
	const (
		prod    = "acme/environment:prod"
		foreign = "globex/environment:secret"
		denied  = "acme/migration:secret"
		explain = "forgeyard concurrency explain "
	)
	b := startBench(t, "sqlite")
	require.NoError(t, b.Authority.Reconfigure("nodes", []any{map[string]any{"match": "runner", "acquire": []string{"acme/environment:*"}}}))
	b.waitForMetric(`forgeyard_policy_reloads_total{result="unchanged"} 1`)
	runner := b.StartSidecar(cluster.SidecarConfig{Node: "runner", Session: longSession()})
	shared := b.StartSidecar(cluster.SidecarConfig{Node: "shared", Session: longSession(), Tenants: []string{"acme", "globex"}})
	outer := b.startRun(shared, "", "$FORGEYARD_LINEAGE", "--scope", prod, "--holder", "run:web").waitUntilStarted()
	for _, s := range []string{foreign, denied} {
		b.startRun(shared, "", "", "--scope", s, "--holder", "run:secret").waitUntilStarted()
		b.startRun(shared, outer, "", "--scope", s, "--wait", "1h").waitUntilQueued()
	}
	id := b.startRun(runner, "", "", "--scope", prod, "--wait", "1h").waitUntilQueued()
	all := b.MustRun("concurrency", "explain", id)
	require.Contains(t, all, foreign)
	require.Contains(t, all, denied)

	require.Regexp(t, `run:web on shared, holder of .*\n +└─ jobs on a scope that you cannot see`, b.runScriptAsJob(runner, 0, explain+id))
	require.NotRegexp(t, "secret|globex", b.runScriptAsJob(runner, 0, explain+id+" -o json"))
}

func TestTheAuthorityRecordsThatNoRequestOfARunWasFenced(t *testing.T) {
	t.Parallel()
	const unfenced = "its sidecar fenced no request"
	q := startQueue(t, "sqlite")
	for name, c := range map[string]struct {
		script, prints string
		recorded       bool
	}{
		"write": {`forgeyard run -v --scope $S sh -c 'curl -sf -X PUT -d v1 "$FORGEYARD_URL_PLANS/plans/a"'`, "fenced requests: 1\n", false},
		"read":  {`forgeyard run -v --scope $S sh -c 'curl -s "$FORGEYARD_URL_PLANS/plans/a"'`, "fenced requests: 0\n", true},
		"typo":  {`forgeyard run --scope $S sh -c 'curl -s -X PUT "${FORGEYARD_URL_PLANS%s}/plans/a"'`, "this hold can use plans", true},
		"steps": {`eval "$(forgeyard acquire --scope $S --for 1h)"; forgeyard sidecar status; forgeyard release`, "providers +plans\n", true},
	} {
		s := "acme/environment:" + name
		require.Regexp(t, c.prints, q.b.runScriptAsJob(q.nodes[0], 0, "S="+s+"; "+c.script))
		explained := q.b.MustRun("concurrency", "explain", s)
		if c.recorded {
			require.Contains(t, explained, "released: "+unfenced)
		} else {
			require.NotContains(t, explained, unfenced)
		}
	}
}

func TestATenantListsItsScopes(t *testing.T) {
	t.Parallel()
	const (
		prod    = "acme/environment:prod"
		held    = "acme/environment:held"
		kept    = "acme/environment:kept"
		blocked = "acme/environment:blocked"
	)
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), Tenants: []string{"acme", "globex"}})
	run := func(code int, args string) string { return b.runScriptAsJob(s, code, "forgeyard run "+args) }
	holder := b.startRun(s, "", "", "--scope", held)
	holder.waitUntilStarted()
	waiter := b.startRun(s, "", "", "--scope", held, "--wait", "1h")
	waiter.waitUntilQueued()
	run(0, "--scope "+kept+" --lineage p --keep-for 1h true")
	run(137, "--scope "+blocked+" sh -c 'kill -9 $$'")
	require.Contains(t, run(118, "--scope "+blocked+" true"), "`forgeyard explain "+blocked+"`")

	require.NoError(t, b.Authority.Reconfigure("policy", map[string]any{"version": 2, "scopes": []string{prod, "acme/environment:preview-*"}}))
	b.waitForMetric("forgeyard_policy_version 2")
	run(0, "--scope "+prod+" --scope acme/environment:preview-7 --scope globex/environment:any true")
	for _, scopes := range []string{"acme/environment:prdo", "acme/environment:preview-7 --scope acme/environment:prdo"} {
		require.Contains(t, run(117, "--wait 1h --scope "+scopes+" true"), `"acme/environment:prdo": is not listed in policy.scopes; did you mean `+prod+"?")
	}
	for _, command := range []string{"preview acme/environment:prdo", "freeze acme/environment:prd* --until 1h --reason typo", "drain acme/environment:prdo --cause other --reason typo"} {
		code, said := b.runForgeyard(s, strings.Fields("concurrency "+command)...)
		require.Equal(t, 2, code, said)
		require.Contains(t, said, "did you mean "+prod)
	}
	b.MustRun("freeze", "acme/environment:*-7", "--until", "1h", "--reason", "it overlaps an entry")

	holder.requireExit(0)
	waiter.waitUntilStarted()
	waiter.requireExit(0)
	run(0, "--scope "+kept+" --lineage p --if-kept true")
	require.Contains(t, run(117, "--scope acme/environment:prdo --lineage p --if-kept true"), "not-kept")
	require.Contains(t, b.MustRun("concurrency", "blocked"), "the command `sh` was killed, so its outcome is unknown")
	b.MustRun("concurrency", "reconcile", blocked, "--reason", "it is no longer used")
	for _, unlisted := range []string{held, kept} {
		require.Contains(t, run(117, "--scope "+unlisted+" true"), "is not listed")
	}

	require.NoError(t, b.Authority.Reconfigure("devices", []any{map[string]any{"scope": "acme/device:rack-1", "labels": map[string]any{"model": "a"}}}))
	b.waitForMetric(`forgeyard_policy_reloads_total{result="unchanged"} 1`)
	require.Contains(t, run(117, "--scope acme/device:rack-2 true"), "is not listed")
	run(0, "--scope acme/device:rack-1 true")
	tenantOnly := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()}) // --any needs a node of one tenant
	b.runScriptAsJob(tenantOnly, 0, "forgeyard run --any model=a true")
}
