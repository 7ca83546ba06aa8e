package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestFormatHolders_SaysShared(t *testing.T) {
	t.Parallel()
	const sharedSlot = 1 << 20
	test := lease.Lease{Holder: lease.Holder{Kind: lease.HolderRun, ID: "test"}, Node: "node-a", Slots: []int{sharedSlot}}
	require.Equal(t, "run:test on node-a (shared)", formatHolders([]lease.Lease{test}))
}
