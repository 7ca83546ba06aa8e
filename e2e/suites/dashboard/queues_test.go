package dashboard_test

import (
	"testing"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestAQueueSaysWhoReplacedAJobAndWhichSetCanBePassed(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(map[string]any{"match": pool, "pass_for": "1h", "max_hold": "2h"})})
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: steadySession()})
	s.acquireScopes(node, "run:long", prod)
	for _, holder := range []string{"run:older", "run:newer"} {
		s.startJob(node, holder, pool, "--scope", prod, "--mode", "latest")
	}
	s.signInAs("developer").waitForText(scopePage(pool), "replaced an older job and has its position; jobs that need only this scope may pass it until")
}
