package postgres

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

var _ store.ServedTime = (*Store)(nil)

// ReadServedTime implements store.ServedTime.
func (s *Store) ReadServedTime(ctx context.Context, limit int) (r store.ServedTimeRecords, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := s.pool.QueryRow(ctx, `SELECT body, `+identityColumns+` FROM served_time`).Scan(&r.Text, nil, &r.Timeline); err != nil {
		return r, translateError(err)
	}
	r.Expired, err = sqlread.IndexExpiries(queryRows(ctx, s.pool, sqlread.ScanExpiry, sqlread.ExpiredSessions("statement_timestamp()", "$1"), limit))
	return r, err
}

// SaveServedTime implements store.ServedTime.
func (s *Store) SaveServedTime(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := s.pool.Exec(ctx, `UPDATE served_time SET body = $1`, text)
	return translateError(err)
}
