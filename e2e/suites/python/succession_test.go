package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestHold_PreparesNoErrorWhileItIsHealthy(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_succession.py")
	require.Contains(t, pytest.wait(), "= 1 passed in ")
}
