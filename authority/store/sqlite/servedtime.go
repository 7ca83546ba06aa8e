package sqlite

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

var _ store.ServedTime = (*Store)(nil)

// ReadServedTime implements store.ServedTime. One file has no failovers, so the timeline is empty.
func (s *Store) ReadServedTime(ctx context.Context, limit int) (r store.ServedTimeRecords, err error) {
	if err := s.read.QueryRowContext(ctx, `SELECT served_time FROM authority`).Scan(&r.Text); err != nil {
		return r, translateError(err)
	}
	r.Expired, err = sqlread.IndexExpiries(queryRows(ctx, s.read, sqlread.ScanExpiry, sqlread.ExpiredSessions("?", "?"), toMicros(s.now()), limit))
	return r, err
}

// SaveServedTime implements store.ServedTime.
func (s *Store) SaveServedTime(ctx context.Context, text string) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE authority SET served_time = ?`, text)
		return translateError(err)
	})
}
