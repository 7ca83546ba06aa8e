package postgres_test

import (
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// The test is not parallel, because it counts the allocations of the whole process.
func TestASurveyAllocatesLittleMoreThanItReturns(t *testing.T) {
	const leases = 5000
	r := newCacheFixture(t)
	_, err := r.sql.Exec(t.Context(), `
		INSERT INTO scope (id, name, epoch, state, reason) VALUES (sha256('many'), 'acme/environment:many', 0, 'open', '');
		CREATE TEMP TABLE many AS SELECT l.* FROM lease l, generate_series(2, 5000);
		CREATE TEMP SEQUENCE n;
		UPDATE many SET id = 'L' || nextval('n'), epoch = nextval('n'), scope_id = sha256('many'), exclusive = false;
		INSERT INTO lease SELECT * FROM many`)
	require.NoError(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	survey, err := r.s.Survey(t.Context(), 2*leases)
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.Len(t, survey.Leases, leases)
	require.Less(t, (after.TotalAlloc-before.TotalAlloc)/leases, 3*uint64(unsafe.Sizeof(lease.Lease{})))
}

// A node reports to one replica, while its clone is refused by another.
func TestReportHealth_NeverLosesAConcurrentReport(t *testing.T) {
	t.Parallel()
	s := newCacheFixture(t).s
	tenants := []string{"acme"}
	_, err := s.SeeNode(t.Context(), store.Visit{Node: "cloned", Tenants: tenants})
	require.NoError(t, err)
	write := func(r nodehealth.Report) error {
		return s.ReportHealth(t.Context(), []store.HealthReport{{Node: "cloned", Tenants: tenants, Report: r, At: time.Now()}})
	}

	for round := range 100 {
		mark := strconv.Itoa(round)
		var ownErr, conflictErr error
		var writers sync.WaitGroup
		writers.Go(func() { ownErr = write(nodehealth.Report{Place: mark}) })
		writers.Go(func() { conflictErr = write(nodehealth.Report{Conflict: nodehealth.Conflict{Session: mark}}) })
		writers.Wait()

		named, err := s.Named(t.Context(), "cloned")
		require.NoError(t, err)
		require.Equal(t, ownErr == nil, named[0].Health.Place == mark, "round %d: %v", round, ownErr)
		require.Equal(t, conflictErr == nil, named[0].Health.Conflict.Session == mark, "round %d: %v", round, conflictErr)
	}
}
