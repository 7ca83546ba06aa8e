package sweeper_test

import (
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

func TestRecordInterruption_BlocksNothingWithoutADataLoss(t *testing.T) {
	t.Parallel()
	b := startTimedReplica(t, policy.Rule{ReopenAfter: new(reopenAfter), ReopenCovers: policy.CoversInterruptions})
	record := func(scope string, change func(*nodes.Ref)) (lease.Answer, error) {
		ref := nodes.Ref{Request: b.node.Request(), Scope: scope, Lease: ulid.Make().String(), Epoch: 1}
		change(&ref)
		a, _, err := b.Nodes.RecordInterruption(t.Context(), b.node.Caller, ref, true)
		return a, err
	}

	a, err := record(timedScope, func(*nodes.Ref) {})
	require.NoError(t, err)
	require.Equal(t, lease.AlreadyEnded, a.Code)

	a, err = record("other/environment:prod", func(*nodes.Ref) {})
	require.NoError(t, err)
	require.Equal(t, lease.ForeignTenant, a.Reason)

	_, err = record(timedScope, func(r *nodes.Ref) { r.Epoch = 0 })
	require.ErrorContains(t, err, "epoch")

	b.node.Hold(timedScope, "next")
}
