package postgres_test

import (
	"runtime"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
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
