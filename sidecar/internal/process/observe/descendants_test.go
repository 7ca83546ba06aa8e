package observe_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// countReads returns how many read calls f makes.
func countReads(t *testing.T, f func()) int {
	t.Helper()
	var counts [2]int
	readCount := func(into *int) error {
		text, err := os.ReadFile("/proc/thread-self/io")
		if err != nil {
			return err
		}
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d", new(int), new(int), into)
		return err
	}
	require.NoError(t, runOnOwnThread(func() error {
		if err := readCount(&counts[0]); err != nil {
			return err
		}
		f()
		return readCount(&counts[1])
	}))
	return counts[1] - counts[0]
}

func TestListDescendants_CostsNoMoreBesideOtherProcesses(t *testing.T) {
	t.Parallel()
	for _, needed := range []string{"/proc/thread-self/io", "/proc/thread-self/children"} {
		if _, err := os.Stat(needed); err != nil {
			require.Empty(t, os.Getenv("CI"), "this test needs %s: %v", needed, err)
			t.Skipf("needs %s: %v", needed, err)
		}
	}
	const others = 20
	for range others {
		startChild(t)
	}
	_, root := startChild(t)
	require.Less(t, countReads(t, func() { observe.ListDescendants(root.PID, nil) }), others)
}
