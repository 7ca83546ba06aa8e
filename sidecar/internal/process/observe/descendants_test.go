package observe_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// countReads returns how many read calls f makes.
func countReads(t *testing.T, f func()) int {
	t.Helper()
	var before, after int
	require.NoError(t, runOnOwnThread(func() (err error) {
		if before, err = exectest.CountReadCalls("thread-self"); err != nil {
			return err
		}
		f()
		after, err = exectest.CountReadCalls("thread-self")
		return err
	}))
	return after - before
}

func TestListDescendants_CostsNoMoreBesideOtherProcesses(t *testing.T) {
	t.Parallel()
	exectest.NeedProcFiles(t)
	const others = 20
	for range others {
		startChild(t)
	}
	_, root := startChild(t)
	require.Less(t, countReads(t, func() { observe.ListDescendants(root.PID, nil) }), others)
}
