package observe

import (
	"io/fs"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFollowChildLists_FindsWhatOneReadingMisses(t *testing.T) {
	t.Parallel()
	const root = 1
	children := func(pids ...int) childLists { return childLists{threads: []int{root}, children: pids} }
	for name, tc := range map[string]struct {
		readings []childLists // of the root; the last one repeats
		want     []int
	}{
		"nothing changes":           {[]childLists{children(2, 3)}, []int{2, 3}},
		"a sibling is reaped":       {[]childLists{children(2), children(3)}, []int{2, 3}},
		"one sibling after another": {[]childLists{children(2), children(3), children(4)}, []int{2, 3, 4}},
		"an orphan moves up":        {[]childLists{children(2), children(2, 3)}, []int{2, 3}},
		"threads end":               {[]childLists{{threads: []int{1, 8, 9}}, {threads: []int{1, 8}}, children(2)}, []int{2}},
	} {
		readings := tc.readings
		pids, isComplete := followChildLists(root, nil, func(pid int) (childLists, error) {
			if pid != root {
				return childLists{threads: []int{pid}}, nil
			}
			next := readings[0]
			if len(readings) > 1 {
				readings = readings[1:]
			}
			return next, nil
		})
		require.True(t, isComplete, name)
		require.Equal(t, tc.want, pids, name)
	}
}

func TestFollowChildLists_IsIncompleteWhileTheListsChange(t *testing.T) {
	t.Parallel()
	thread := 0
	_, isComplete := followChildLists(1, nil, func(int) (childLists, error) {
		thread++
		return childLists{threads: []int{thread}}, nil
	})
	require.False(t, isComplete)
}

func TestFollowChildLists_IsIncompleteForAHiddenProcess(t *testing.T) {
	t.Parallel()
	_, isComplete := followChildLists(os.Getpid(), nil, func(int) (childLists, error) { return childLists{}, fs.ErrNotExist })
	require.False(t, isComplete)
}
