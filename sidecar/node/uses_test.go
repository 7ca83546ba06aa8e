package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// After a failover a set can list either, while the response to the conversion is missing.
func TestAUseMatchesItsDelegationAndItsOwnLease(t *testing.T) {
	h := &hold{term: ownership.Term{State: ownership.Owned, Lease: "use", Epoch: 3}}
	h.lease, h.delegation = "use", &delegation{Lease: "delegation", Epoch: 18, state: converting}
	h.stage = settling

	require.True(t, h.matchesEpoch(&lease.Lease{ID: "delegation", Epoch: 18}))
	require.True(t, h.matchesEpoch(&lease.Lease{ID: "use", Epoch: 3}))
	require.False(t, h.matchesEpoch(&lease.Lease{ID: "delegation", Epoch: 40}))
	require.False(t, h.matchesEpoch(&lease.Lease{ID: "use", Epoch: 40}))
}
