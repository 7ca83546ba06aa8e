package sqlread

import (
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// TrendCursorQuery returns one row, also before the first sums.
const TrendCursorQuery = `SELECT coalesce(max(body), '') FROM trend_cursor`

// InsertTrendSums and OnTrendConflict surround the source of the rows that are added to the sums.
const (
	InsertTrendSums = `INSERT INTO trend_sum AS t (width, start, scope, grants, waits, waited_ms, held_ms, blocked_ms, failed_resets, failed_jobs) `
	OnTrendConflict = ` ON CONFLICT (width, start, scope) DO UPDATE SET grants = t.grants + excluded.grants,
	waits = t.waits + excluded.waits, waited_ms = t.waited_ms + excluded.waited_ms, held_ms = t.held_ms + excluded.held_ms,
	blocked_ms = t.blocked_ms + excluded.blocked_ms, failed_resets = t.failed_resets + excluded.failed_resets,
	failed_jobs = t.failed_jobs + excluded.failed_jobs`
)

// ScanTrendSum reads a row of listsql.Dialect.TrendSums.
func ScanTrendSum(r Row) (s store.TrendSum, err error) {
	err = r.Decode(&s.Start, &s.Scope, &s.Grants, &s.Waits, &s.WaitedMillis, &s.HeldMillis, &s.BlockedMillis, &s.FailedResets, &s.FailedJobs)
	return s, err
}

// TrendLeaseColumns are the columns that NewTrendLeaseScanner reads, of the table lease named l.
const TrendLeaseColumns = `l.scope, l.holder_kind, l.purpose, l.node, l.acquired_at, l.ended_at, l.end_reason, l.marks`

// NewTrendLeaseScanner reads only what the trends need of a lease, because the first sums read a month of leases.
func NewTrendLeaseScanner() ScanFunc[lease.Lease] {
	var row LeaseRow
	return func(r Row) (lease.Lease, error) {
		row = LeaseRow{}
		err := r.Decode(&row.scope, (*string)(&row.holder.Kind), (*string)(&row.Purpose), &row.Node,
			&row.AcquiredAt, &row.EndedAt, (*string)(&row.EndReason), &row.marks)
		if err != nil {
			return lease.Lease{}, err
		}
		return leaseFromRow(&row)
	}
}
