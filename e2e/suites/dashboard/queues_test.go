package dashboard_test

import (
	"testing"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestAQueueSaysWhoReplacedAJobAndWhichSetCanBePassed(t *testing.T) {
	t.Parallel()
	s := start(t, cluster.Serving{Policy: policyOf(map[string]any{"match": pool, "pass_for": "1h", "max_hold": "2h"})})
	node := s.sidecar(cluster.SidecarConfig{Node: "node-a", Session: steady()})
	s.hold(node, "run:long", prod)
	for _, holder := range []string{"run:older", "run:newer"} {
		s.job(node, holder, pool, "--scope", prod, "--mode", "latest")
	}
	s.as("developer").sees(scopePage(pool), "replaced an older job and has its position; jobs that need only this scope may pass it until")
}
