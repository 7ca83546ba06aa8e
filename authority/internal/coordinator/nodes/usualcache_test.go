package nodes

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// pastLeases has the same leases for every scope, and counts how often they are read.
type pastLeases struct {
	store.Summaries
	leases []lease.Lease
	reads  int
}

func (p *pastLeases) LastLeases(_ context.Context, scopes []scope.Scope, _ int) (map[scope.Scope][]lease.Lease, error) {
	p.reads++
	return map[scope.Scope][]lease.Lease{scopes[0]: p.leases}, nil
}

func TestTheUsualDurationIsReadOnceForEachHolder(t *testing.T) {
	t.Parallel()
	var u usualDurationCache
	began := time.Unix(1e9, 0)
	took := lease.Lease{State: lease.Ended, Purpose: lease.Work, EndReason: lease.Released, AcquiredAt: began, EndedAt: began.Add(time.Hour)}
	past := &pastLeases{leases: []lease.Lease{took, took}}
	wantedScope := func(holder string, after, want time.Duration, reads int) {
		t.Helper()
		got, err := u.medianHoldTime(t.Context(), past, &lease.Lease{ID: holder}, 1, began.Add(after))
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, reads, past.reads)
	}
	wantedScope("first", 0, 0, 1)
	wantedScope("first", time.Hour, 0, 1)
	past.leases = append(past.leases, took)
	wantedScope("second", time.Hour, time.Hour, 2)
	wantedScope("third", time.Hour+usualCacheTTL/2, time.Hour, 2)
	wantedScope("third", time.Hour+usualCacheTTL, time.Hour, 3)
}
