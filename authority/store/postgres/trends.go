package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

// addTrendSums is one statement, so a paused replica holds no lock. Of two replicas, the second waits for the
// row of the cursor, and then finds it changed.
const addTrendSums = `WITH moved AS (
		INSERT INTO trend_cursor AS c (id, body) SELECT 1, $2::text WHERE $1::text = '' OR EXISTS (SELECT FROM trend_cursor)
		ON CONFLICT (id) DO UPDATE SET body = excluded.body WHERE c.body = $1 RETURNING id
	), added AS (` + sqlread.InsertTrendSums + `
		SELECT * FROM unnest($3::bigint[], $4::bigint[], $5::text[], $6::bigint[], $7::bigint[], $8::bigint[], $9::bigint[], $10::bigint[], $11::bigint[],
			$12::bigint[])
		WHERE EXISTS (SELECT FROM moved)` + sqlread.OnTrendConflict + `)
	SELECT EXISTS (SELECT FROM moved)`

func (s *Store) LeasesEndedIn(ctx context.Context, from, until time.Time, limit int) ([]lease.Lease, error) {
	return queryRows(ctx, s.views, sqlread.NewTrendLeaseScanner(), `SELECT `+sqlread.TrendLeaseColumns+` FROM lease l
		WHERE l.state = 'ended' AND l.ended_at >= $1 AND l.ended_at < $2 ORDER BY l.ended_at LIMIT $3`, from, until, limit)
}

func (s *Store) TrendCursor(ctx context.Context) (string, error) {
	return sqlread.FirstOrZero(queryRows(ctx, s.views, sqlread.ScanValue[string], sqlread.TrendCursorQuery))
}

func (s *Store) AddTrendSums(ctx context.Context, old, next string, sums []store.TrendSum) (bool, error) {
	return sqlread.FirstOrZero(queryRows(ctx, s.pool, sqlread.ScanValue[bool], addTrendSums, old, next,
		columnArray(sums, func(s store.TrendSum) int64 { return s.Width }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.Start }),
		columnArray(sums, func(s store.TrendSum) string { return s.Scope }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.Grants }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.Waits }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.WaitedMillis }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.HeldMillis }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.BlockedMillis }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.FailedResets }),
		columnArray(sums, func(s store.TrendSum) int64 { return s.FailedJobs })))
}

// ResetTrends implements store.Trends. It keeps the row of the cursor, which addTrendSums waits for.
func (s *Store) ResetTrends(ctx context.Context, old string) error {
	_, err := s.pool.Exec(ctx, `WITH emptied AS (UPDATE trend_cursor SET body = '' WHERE body = $1 RETURNING id)
		DELETE FROM trend_sum WHERE EXISTS (SELECT FROM emptied)`, old)
	return translateError(err)
}

func (s *Store) TrendSums(ctx context.Context, q store.TrendQuery) (sums []store.TrendSum, cursor string, err error) {
	err = s.views.inSnapshot(ctx, func(tx pgx.Tx) error {
		cursor, err = sqlread.FirstOrZero(queryRows(ctx, tx, sqlread.ScanValue[string], sqlread.TrendCursorQuery))
		if err != nil {
			return err
		}
		sums, err = newQueryRunner(ctx, tx, sqlread.ScanTrendSum)(listDialect().TrendSums(q))
		return err
	})
	return sums, cursor, err
}

func (s *Store) PruneTrendSums(ctx context.Context, width, before int64, limit int) error {
	_, err := s.pool.Exec(ctx, `DELETE FROM trend_sum WHERE ctid = ANY(ARRAY(SELECT ctid FROM trend_sum
		WHERE width = $1 AND start < $2 ORDER BY start LIMIT $3 FOR UPDATE SKIP LOCKED))`, width, before, limit)
	return translateError(err)
}
