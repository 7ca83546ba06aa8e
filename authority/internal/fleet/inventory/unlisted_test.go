package inventory_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestReadUnlisted_IgnoresWhatAnotherGrantHasOutdated(t *testing.T) {
	t.Parallel()
	stored := inventory.Unlisted{Epoch: 7, SkipsReset: true}
	read, ok := inventory.ReadUnlisted(lease.Record{Epoch: 7, Listing: stored.Encode()})
	require.True(t, ok)
	require.Equal(t, stored, read)
	_, ok = inventory.ReadUnlisted(lease.Record{Epoch: 8, Listing: stored.Encode()})
	require.False(t, ok)
	require.Zero(t, inventory.ParseListing(stored.Encode()), "what an older replica reads")
}
