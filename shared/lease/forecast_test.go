package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestForecastEnd_IsWhenSettleEndsTheLease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ grace, delay time.Duration }{
		"no grace":                 {0, lockDelay},
		"grace":                    {2 * time.Minute, lockDelay},
		"lock delay of the policy": {0, time.Minute},
		"that delay beyond grace":  {time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, _ := setupHolder(t, lease.ReconcileAfter)
			b.policy.LockDelay = c.delay
			s := b.c.Sessions["a"]
			s.Grace = c.grace
			b.c.Sessions["a"] = s

			b.facts.Now = b.facts.ForecastEnd(b.policy, b.c.Leases[0], s).Add(-time.Millisecond)
			b.settleScope()
			require.Len(t, b.c.Leases, 1)
			b.advanceClock(time.Millisecond)
			b.settleScope()
			require.Empty(t, b.c.Leases)
		})
	}
}

func TestRecordPlannedEnd_IsShownAndEndsNoLease(t *testing.T) {
	t.Parallel()
	b, e := setupHolder(t, lease.ReconcileAfter)
	report := func(session string, in time.Duration) lease.Code {
		return b.applyChange(b.facts.RecordPlannedEnd(b.c, b.leaseRef(session, "L1", e), in)).Code
	}
	require.Equal(t, lease.AlreadyEnded, report("b", time.Hour), "another node")
	require.Equal(t, lease.Done, report("a", time.Second))
	require.WithinDuration(t, b.facts.Now.Add(time.Second), b.c.Leases[0].PlannedEnd(), time.Second/2)

	b.advanceClock(3 * time.Second) // the report of an extension was lost
	b.settleScope()
	require.Equal(t, lease.Live, b.c.Leases[0].State)
	require.Zero(t, b.c.Leases[0].MaxUntil)

	require.Equal(t, lease.Done, report("a", 0))
	require.Zero(t, b.c.Leases[0].PlannedEnd())
}

func TestPlannedEnd_IsNoLaterThanTheLimit(t *testing.T) {
	t.Parallel()
	l := lease.Lease{State: lease.Live, MaxUntil: start, Marks: lease.Marks{"planned-end": start.Add(time.Hour).Format(time.RFC3339)}}
	require.Equal(t, start, l.PlannedEnd())
}

func TestRelease_SaysThatTheTimeWasOver(t *testing.T) {
	t.Parallel()
	b, e := setupHolder(t, lease.CleanAfter)
	b.applyChange(lease.Release(b.facts, b.policy, b.c, lease.ReleaseRequest{
		Ref:    b.leaseRef("a", "L1", e),
		Why:    lease.CallerGone,
		Result: lease.JobResult{Interruption: lease.JobTimeOver},
	}))
	require.EqualValues(t, "time-over", b.ended["L1"].ShownEndReason())
	require.Equal(t, "lease-time-over", b.audit[len(b.audit)-2].Action)
	require.Equal(t, lease.Blocked, b.c.Scope.State, "it still needs a reset")
	require.Contains(t, b.c.Scope.Reason, "its time was over")
}
