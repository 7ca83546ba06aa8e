package ownership_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestFC91_NothingIsExtendedOnAMismatch(t *testing.T) {
	t.Parallel()
	v := func(g, n uint64) lease.SetVersion { return lease.SetVersion{Generation: 0, Version: n + g<<32} }
	tr := ownership.Tracker{}.Apply(v(0, 5))
	require.True(t, tr.Extends(v(0, 5)))
	require.False(t, tr.Extends(v(0, 6)))
	require.False(t, tr.Extends(lease.SetVersion{Generation: 1, Version: 1}), "a new generation is newer whatever its version")
	require.Equal(t, ownership.Ignore, tr.Judge(v(0, 5)))
	require.Equal(t, ownership.Delta, tr.Judge(v(0, 6)))
	require.Equal(t, ownership.Fetch, tr.Judge(v(0, 7)))
	require.Equal(t, ownership.Fetch, tr.Judge(lease.SetVersion{Generation: 1, Version: 6}))
	require.Equal(t, tr, tr.Apply(v(0, 4)), "an older set changes nothing")
}
