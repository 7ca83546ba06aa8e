package versions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func TestEffects_AsksANodeThroughAReplicaOfTheOtherRelease(t *testing.T) {
	t.Parallel()
	m := installRelease(t, previousRelease(t), pgtest.Database(t))
	upgraded, old := m.Replicas[0], m.Replicas[1]
	m.installProgram("forgeyard-authority", m.new)
	require.NoError(t, upgraded.Stop())
	require.NoError(t, upgraded.Restart(t.Context()))
	m.addNode("at-old", old.Nodes)
	m.addNode("at-upgraded", upgraded.Nodes)

	for node, asked := range map[string]*cluster.Authority{"at-old": upgraded, "at-upgraded": old} {
		operator := user{t: t, command: m.new, authority: asked}
		require.Eventually(t, func() bool { // A replica begins to listen for questions in the background.
			return !strings.Contains(operator.mustRun("effects", "--node", node), "no response")
		}, waitTimeout, 100*time.Millisecond, node)
	}
}
