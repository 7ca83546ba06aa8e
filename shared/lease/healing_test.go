package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestAcquire_AfterAFailedResetNamesTheDrainOrFreeze(t *testing.T) {
	t.Parallel()
	for kind, want := range map[reservation.Kind]lease.Reason{reservation.Drain: lease.ScopeDrained, reservation.Freeze: lease.ScopeFrozen} {
		b := setupDeviceWithHook(t, lease.HealingHook)
		b.releaseAfterReset("a", "L1", b.acquireAndClaim("a", "L1"), 0, "no cable")
		b.c.Reservations = []reservation.Reservation{{ID: "D", Kind: kind, State: reservation.Active}}
		refusal := b.acquireLease("a", "L2")
		require.Equal(t, want, refusal.Reason)
		require.NotContains(t, refusal.Detail, "is retried")

		b.policy.ResetHook = lease.NoResetHook
		require.Equal(t, lease.ScopeBlocked, b.acquireLease("a", "L2").Reason, "an operator has to open it")
	}
}
