package python_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTwoPytestWorkersEachGetBothPhones(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean", "phone-1", "phone-2")
	node, _ := s.startLab()
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "-n", "2", "test_phones.py::test_needs_both")
	s.awaitQueued(node, 1)
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "other-waits"), nil, 0o600))
	require.Contains(t, pytest.wait(), " 4 passed in ")
	workers, err := os.ReadFile(filepath.Join(s.Dir, "workers"))
	require.NoError(t, err)
	require.Contains(t, string(workers), "gw0")
	require.Contains(t, string(workers), "gw1")

	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "test_guide.py"), []byte(readExample(t, "test_pairs.py")), 0o600))
	require.Contains(t, s.startPython(node.Socket, "-m", "pytest", "-n", "2", "test_guide.py").wait(), " 2 passed in ")
}

func TestHold_TakesAListOfScopesOrSelectors(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean", "phone-1", "phone-2")
	node, _ := s.startLab()
	require.NoError(t, os.Symlink(s.Authority.OperatorConfig, filepath.Join(s.Dir, "operator")))
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "-k", "test_one", "test_phones.py")
	out := pytest.wait()
	require.NoError(t, pytest.Err(), out)
}
