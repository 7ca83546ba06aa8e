package scenario_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// Policies change under a holder, who keeps the lease. What is wrong changes
// nothing, and log and metric say which field it is.
//
// Field case FC-16: A change of the configuration rebuilt the list and dropped the locks
// (https://github.com/jenkinsci/lockable-resources-plugin/issues/172).
// Here: Leases survive a reload. Lowering a capacity below what is in use evicts nobody.
func TestFC16_AReloadChangesPoliciesAndNoLease(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	s := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	held := acquireMergeTarget(t, s, "merge-controller")
	rules := func(version int, rule map[string]any) map[string]any {
		rule["match"] = "acme/*"
		return map[string]any{"version": version, "rules": []any{rule}}
	}

	require.NoError(t, b.Authority.Reconfigure("policy", rules(2, map[string]any{"on_unclean_end": "reconcile", "max_hold": "2h"})))
	b.waitForMetric("forgeyard_policy_version 2")
	require.Contains(t, b.MustRun("concurrency", "explain", held.GetScope()), "after an unclean end: reconcile (policy.rules[0])")

	require.NoError(t, b.Authority.Reconfigure("policy", rules(3, map[string]any{"on_unclean_end": "free", "min_ttl": "1s"})))
	b.waitForMetric(`forgeyard_policy_refused{field="policy.rules[0].min_ttl",problem="1s: must be at least 2s"} 1`)
	require.Contains(t, b.Authority.Tail(), `"field": "policy.rules[0].min_ttl", "problem": "1s: must be at least 2s"`)
	require.Contains(t, b.MustRun("concurrency", "explain", held.GetScope()), "after an unclean end: reconcile")

	require.NoError(t, b.Authority.Reconfigure("policy", rules(4, map[string]any{"on_unclean_end": "free"})))
	b.waitForMetric("forgeyard_policy_version 4")
	require.NotContains(t, b.readMetrics(), "forgeyard_policy_refused{")
	require.NoError(t, b.Authority.Reconfigure("retention", map[string]any{"ended": "48h"}))
	b.waitForMetric(`forgeyard_policy_reloads_total{result="unchanged"} 1`)
	require.Contains(t, b.Authority.Tail(), `need a restart	{"fields": ["retention.ended"]}`)

	status, err := s.Local().Status(t.Context())
	require.NoError(t, err)
	require.Len(t, status.GetHolds(), 1)
	require.Equal(t, "owned", status.GetHolds()[0].GetState())
	require.Equal(t, held.GetEpoch(), status.GetHolds()[0].GetEpoch())
}

// waitForMetric waits until the authority's metrics have the line.
func (b *bench) waitForMetric(line string) {
	b.t.Helper()
	shown := poll.Until(20*time.Second, 20*time.Millisecond, func() bool { return strings.Contains(b.readMetrics(), line+"\n") })
	require.True(b.t, shown, "%s\n%s", line, b.Authority.Tail())
}

func (b *bench) readMetrics() string {
	b.t.Helper()
	resp, err := http.Get("http://" + b.Authority.Ops + "/metrics")
	require.NoError(b.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	return string(text)
}

func TestPolicyValues_ReachAJobAndAnOperatorOfTheTenant(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	b := startReconcilingBench(t,
		map[string]any{"match": "*/environment:*", "max_hold": "2h", "why": "globex has asked for it"},
		map[string]any{"match": prod, "reopen_after": "5m"},
		map[string]any{"match": "globex/environment:prod", "queue_limit": 7},
	)
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	b.runScriptAsJob(node, 0, runAsAda+prod+" true")
	asOperator := " -c " + b.Authority.OperatorConfig
	for _, command := range []string{"explain", "explain" + asOperator, "preview" + asOperator} {
		for _, format := range []string{"", " -o json"} {
			printed := b.runScriptAsJob(node, 0, "forgeyard "+command+" "+prod+format)
			require.Regexp(t, `(?s)max_hold\W+(value\W+)?2h0m0s.*reopen_after\W+(value\W+)?5m0s`, printed, command+format)
			require.NotRegexp(t, "globex|queue_limit", printed, command+format)
		}
	}
	require.NotContains(t, b.runScriptAsJob(node, 0, "! forgeyard explain globex/environment:prod"), "queue_limit")
}
