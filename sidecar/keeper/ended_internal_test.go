package keeper

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestOnlyTheLastEndedHoldsAreKept(t *testing.T) {
	t.Parallel()
	c, _, err := cache.Open(cache.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	defer c.Close()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	var w node.Work
	for i := range cache.MaxEnded + 2 {
		w.Ended = append(w.Ended, node.EndedHold{CommandID: fmt.Sprint(i), Terms: []node.EndedTerm{{Key: fmt.Sprint(i), Scope: s}}})
	}
	running := newEndedHolds(nil)
	running.recordEnds(&w)
	require.NoError(t, c.Write(w.Write))
	stored, err := c.LoadEnded()
	require.NoError(t, err)
	require.Len(t, stored, cache.MaxEnded)
	for _, x := range []endedHolds{running, newEndedHolds(stored)} {
		require.Equal(t, []int{cache.MaxEnded, cache.MaxEnded, cache.MaxEnded + 2}, []int{len(x.byKey), len(x.byCommand), int(x.next)})
		require.Nil(t, x.byKey["1"])
		require.NotNil(t, x.byKey["2"])
	}
}
