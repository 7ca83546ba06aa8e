package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestKeepAlive_AStandbyFollowsOnlyAFrozenHolder(t *testing.T) {
	t.Parallel()
	const shard = "acme/workflow-group:shard"
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	running := s.startHolder(node.Socket, arguments{"scope": shard + "-running"})
	running.waitForLine("held")
	frozen := s.startHolder(node.Socket, arguments{"scope": shard})
	frozen.waitForLine("held")
	require.NoError(t, frozen.Pause())

	s.startHolder(node.Socket, arguments{"scope": shard, "wait": 600, "patient": true}).waitForLine("held")

	require.NoError(t, frozen.Resume())
	require.Regexp(t, `^LostError `, frozen.finish())
	require.Equal(t, "released", running.finish())
}
