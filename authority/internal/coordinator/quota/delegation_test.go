package quota_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestDelegationsTakeHalfOfAQuotaAndNoneOfARate(t *testing.T) {
	b := setup(t, tenants(quota.Rule{Match: "acme", MaxLeases: new(4)}, quota.Rule{Match: "globex", Rate: new(100.0)}))
	require.False(t, b.AllowsDelegation("a", "session", "globex"))
	for _, id := range []string{"1", "2", "3"} {
		require.True(t, b.AllowsDelegation("a", "session", "acme"))
		b.CountLeases(lease.Lease{ID: id, Session: "session", Scope: request("a", "acme").Waiter.ScopeRequests[0].Scope})
	}
	require.False(t, b.AllowsDelegation("a", "session", "acme"))
	require.Equal(t, 1, b.room())
}
