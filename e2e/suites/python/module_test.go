package python_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// serveTests lets that many tests use the board, and returns their epochs without repetitions.
func (c console) serveTests(pytest *program, tests int) []uint64 {
	c.t.Helper()
	var epochs []uint64
	for range tests {
		conn, _, epoch := c.acceptNextTest(pytest)
		epochs = append(epochs, epoch)
		resumeTest(c.t, conn)
	}
	return slices.Compact(epochs)
}

func TestAModuleHoldsOneBoardForAllItsTests(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean")
	node, console := s.startLab()
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_module.py::test_shares", "test_board.py::test_loses_nothing")
	require.Len(t, console.serveTests(pytest, 3), 1)
	require.Contains(t, pytest.wait(), "= 4 passed in ", "the next module gets the board")
}

func TestASessionHoldsOneBoardBeyondAModule(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean")
	node, console := s.startLab()
	const otherModule = "test_other.py"
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, otherModule), []byte("def test_other(): pass\n"), 0o600))
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "test_module.py::test_keeps[0]", otherModule, "test_module.py::test_keeps[1]")
	require.Len(t, console.serveTests(pytest, 2), 1)
	require.Contains(t, pytest.wait(), "= 3 passed in ")
}

func TestTheLossOfAModulesBoardFailsOnlyTheTestsThatUseIt(t *testing.T) {
	t.Parallel()
	s := startStack(t, "clean")
	node, console := s.startLab()
	pytest := s.startPython(node.Socket, "-m", "pytest", "-W", "error", "-k", "test_loses", "test_module.py")
	s.forceRelease(strconv.FormatUint(console.serveTests(pytest, 1)[0], 10), "went home")
	out := pytest.wait()
	for _, name := range []string{"while_blocked", "before_it_starts"} {
		require.Regexp(t, `FAILED test_module.py::test_loses_`+name+` - forgeyard.LostError: .* was lost: revoked`, out)
	}
	require.Contains(t, out, "= 2 failed, 1 passed, 5 deselected in ")
	require.NoFileExists(t, filepath.Join(s.Dir, "started"))
}
