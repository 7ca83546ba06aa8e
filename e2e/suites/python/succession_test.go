package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestHold_SharesItsKeepAlivesWithTheNextOne(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_succession.py")
	require.Contains(t, pytest.wait(), "= 3 passed in ")
}

func TestHold_TrustsNoResponseThatIsCut(t *testing.T) {
	t.Parallel()
	pytest := startStack(t, "free").startPython("", "-m", "pytest", "-W", "error", "test_responses.py")
	require.Contains(t, pytest.wait(), "= 5 passed in ")
}
