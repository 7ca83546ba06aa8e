package ownership_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAllowsHeldConnection_NeverUnderASharedLease(t *testing.T) {
	t.Parallel()
	reconciled := ownership.Term{OnUncleanEnd: lease.ReconcileAfter}
	// An authority of 0.7 names the policy of the scope.
	for _, policy := range []lease.OnUncleanEnd{lease.FreeAfter, lease.ReconcileAfter, lease.CleanAfter} {
		t.Run(string(policy), func(t *testing.T) {
			inner := ownership.Term{OnUncleanEnd: policy}
			require.True(t, ownership.AllowsHeldConnection(reconciled, inner))
			inner.Grant.Shared = true
			require.False(t, ownership.AllowsHeldConnection(reconciled, inner))
		})
	}
}
