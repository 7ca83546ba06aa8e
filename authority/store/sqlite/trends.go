package sqlite

import (
	"context"
	"database/sql"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	moveTrendCursor = `INSERT INTO trend_cursor (id, body) SELECT 1, ?2 WHERE ?1 = (` + sqlread.TrendCursorQuery + `)
		ON CONFLICT (id) DO UPDATE SET body = excluded.body`

	addTrendSum = sqlread.InsertTrendSums + `VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)` + sqlread.OnTrendConflict
)

func (s *Store) LeasesEndedIn(ctx context.Context, from, until time.Time, limit int) ([]lease.Lease, error) {
	return queryRows(ctx, s.read, sqlread.NewTrendLeaseScanner(), `SELECT `+sqlread.TrendLeaseColumns+` FROM lease l INDEXED BY lease_tombstone
		WHERE l.state = 'ended' AND l.ended_at >= ? AND l.ended_at < ? ORDER BY l.ended_at LIMIT ?`, toMicros(from), toMicros(until), limit)
}

func (s *Store) TrendCursor(ctx context.Context) (string, error) {
	return sqlread.FirstOrZero(queryRows(ctx, s.read, sqlread.ScanValue[string], sqlread.TrendCursorQuery))
}

func (s *Store) AddTrendSums(ctx context.Context, old, next string, sums []store.TrendSum) (isAdded bool, _ error) {
	err := s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		isMoved, err := replaceTrendCursor(ctx, tx, old, next)
		if err != nil || !isMoved {
			return err
		}
		for _, r := range sums {
			_, err := tx.ExecContext(ctx, addTrendSum, r.Width, r.Start, r.Scope, r.Grants, r.Waits, r.WaitedMillis, r.HeldMillis, r.BlockedMillis, r.FailedResets, r.FailedJobs)
			if err != nil {
				return translateError(err)
			}
		}
		isAdded = true
		return nil
	})
	return isAdded && err == nil, err
}

func (s *Store) ResetTrends(ctx context.Context, old string) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		isMoved, err := replaceTrendCursor(ctx, tx, old, "")
		if err != nil || !isMoved {
			return err
		}
		_, err = tx.ExecContext(ctx, `DELETE FROM trend_sum`)
		return translateError(err)
	})
}

// replaceTrendCursor reports whether the cursor was still old.
func replaceTrendCursor(ctx context.Context, tx writeTx, old, next string) (bool, error) {
	result, err := tx.ExecContext(ctx, moveTrendCursor, old, next)
	if err != nil {
		return false, translateError(err)
	}
	moved, err := result.RowsAffected()
	return moved > 0, translateError(err)
}

func (s *Store) TrendSums(ctx context.Context, q store.TrendQuery) (sums []store.TrendSum, cursor string, err error) {
	err = inSnapshot(ctx, s.read, func(tx *sql.Tx) error {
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
	_, err := s.execWrite(ctx, `DELETE FROM trend_sum WHERE (width, start, scope) IN
		(SELECT width, start, scope FROM trend_sum WHERE width = ? AND start < ? LIMIT ?)`, width, before, limit)
	return err
}
