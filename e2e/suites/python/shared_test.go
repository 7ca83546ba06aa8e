package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/released"
)

func TestSharedHold_WorksInBlocksTasksAndFixtures(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_shared.py")
	require.Contains(t, pytest.wait(), "= 4 passed in ")
}

func TestSharedHold_SaysToUpgradeThePreviousSidecar(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	previous, err := released.Previous("../../..")
	require.NoError(t, err)
	s.Bin, err = previous.Programs()
	require.NoError(t, err)
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})

	shared := s.startHolder(node.Socket, arguments{"scope": prod, "shared": true})
	require.Regexp(t, `^RefusedError upgrade-needed: .*no shared leases; upgrade the sidecar`, shared.finish())

	ordinary := s.startHolder(node.Socket, arguments{"scope": prod})
	require.Equal(t, "released", ordinary.finish())
}
