package coordinator_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestTheUsualDurationCountsOnlyReleasedWork(t *testing.T) {
	took := func(d time.Duration, why lease.EndReason) lease.Lease {
		began := time.Unix(1e9, 0)
		return lease.Lease{State: lease.Ended, Purpose: lease.Work, EndReason: why, AcquiredAt: began, EndedAt: began.Add(d)}
	}
	latest := []lease.Lease{
		{State: lease.Live, Purpose: lease.Work}, took(time.Hour, lease.ForceReleased), took(9*time.Minute, lease.Released), took(2*time.Minute, lease.HandedOff),
	}
	require.False(t, coordinator.UsualDuration(latest).Known())
	require.False(t, coordinator.UsualDuration(latest).Overdue(24*time.Hour))

	usual := coordinator.UsualDuration(append(latest, took(4*time.Minute, lease.Released)))
	require.Equal(t, coordinator.Usual{Median: 4 * time.Minute, Shortest: 2 * time.Minute, Longest: 9 * time.Minute, Of: 3}, usual)
	require.False(t, usual.Overdue(12*time.Minute))
	require.True(t, usual.Overdue(13*time.Minute))
	require.False(t, coordinator.Usual{Median: time.Second, Of: 3}.Overdue(30*time.Second))
}
