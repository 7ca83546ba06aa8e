package sweeper_test

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

func TestReport_OfALostRunnerAfterTheTimeIsAuditedAndBlocksNothing(t *testing.T) {
	t.Parallel()
	b := startTimedReplica(t, policy.Rule{ReopenAfter: new(reopenAfter), ReopenCovers: policy.CoversInterruptions})
	request := b.node.Acquisition(timedScope, "lost", 0)
	request.Confined = true
	l := b.node.Claim(*b.node.Acquire(request, lease.Acquired).Lease)
	for range 30 { // beyond the ttl and the time
		b.sweepAfter(5 * time.Second)
	}

	write := effect.Effect{
		ID:           ulid.Make().String(),
		Lease:        l.ID,
		Scope:        l.Scope,
		Epoch:        l.Epoch,
		Provider:     "plans",
		Operation:    "POST /rollouts",
		Key:          "build-7",
		Safety:       effect.ManualOnly,
		State:        effect.Unknown,
		UnknownCause: effect.CauseNoResponse,
		StartedAt:    l.AcquiredAt,
	}
	other := b.Register("other", "")
	require.NoError(t, b.Nodes.Report(t.Context(), other.Caller, []effect.Effect{write}))
	for range 2 {
		require.NoError(t, b.Nodes.Report(t.Context(), b.node.Caller, []effect.Effect{write}))
	}
	lines, err := b.store.FindAudit(t.Context(), store.AuditFilter{Actions: []string{auditaction.ReportedLate}}, nil, 10)
	require.NoError(t, err)
	require.Len(t, lines, 1)
	require.Contains(t, lines[0].Reason, "POST /rollouts at plans got no response")
	other.Hold(timedScope, "next")

	stored, err := b.store.EffectsUnder(t.Context(), l, 10)
	require.NoError(t, err)
	require.Nil(t, stored[0].Observation, "so its node goes on refusing the key")
}
