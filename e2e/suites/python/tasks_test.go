package python_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestHold_WorksWithAsyncioAndAMode(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_tasks.py")
	require.Contains(t, pytest.wait(), "= 10 passed in ")
}

func TestHold_RejectsADecoratedGenerator(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_generators.py")
	require.Contains(t, pytest.wait(), "= 9 passed in ")
}

func TestHold_FailsAtOnceIfNested(t *testing.T) {
	t.Parallel()
	s := startStackWithRule(t, map[string]any{"match": "acme/custom:pool", "why": "test", "capacity": 2})
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_nested.py")
	require.Contains(t, pytest.wait(), "= 10 passed in ")
}
