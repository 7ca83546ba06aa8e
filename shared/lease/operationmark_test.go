package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestReclaimLostGrant_KeepsOrdinalAndOperation(t *testing.T) {
	t.Parallel()
	b, held := setupWithLostGrant(t)
	held.Ordinal = 41
	a := b.reclaimLost(held.MarkOperation(lease.OpRollback))
	require.Equal(t, lease.Claimed, a.Code)
	require.Equal(t, "ordinal 41, operation rollback", a.Lease.DescribeWork())
}
