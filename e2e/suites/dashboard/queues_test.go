package dashboard_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestQueue_ShowsAnEarlierPositionAndWhichSetCanBePassed(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(map[string]any{"match": pool, "pass_for": "1h", "max_hold": "2h"})})
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: steadySession()})
	s.acquireScopes(node, "run:long", prod)
	v := s.signInAs("developer")
	s.startJob(node, "run:older", pool, "--scope", prod, "--mode", "latest")
	require.Eventually(t, func() bool { return regexp.MustCompile(`older waits \d`).MatchString(v.open(scopePage(pool)).Text()) }, waitTimeout, often)
	s.startJob(node, "run:newer", pool, "--scope", prod, "--mode", "latest")
	require.Regexp(t, `newer waits .* its position counts from [^;]+; jobs that need only this scope may pass it until`, v.open(scopePage(pool)).Text())
	require.Contains(t, v.open(scopePage(pool)).Text(), "pass_for: 1h0m0s from policy.rules[0]")
}
