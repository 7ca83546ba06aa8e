package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/forgeyard/concurrency/authority/store"
)

// ReportHealth implements store.Fleet.
func (s *Store) ReportHealth(ctx context.Context, reports []store.HealthReport) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		for _, r := range reports {
			var key, text string
			err := tx.QueryRowContext(ctx, `SELECT name, health FROM node WHERE name IN (:name, :key) AND tenants = :tenants`,
				nodeKeyArgs(r.Node, r.Tenants)...).Scan(&key, &text)
			if err == nil {
				_, err = tx.ExecContext(ctx, `UPDATE node SET health = ? WHERE name = ?`, store.EncodeHealth(store.DecodeHealth(text).Merge(r.Report, r.At)), key)
			}
			if err != nil && !errors.Is(err, sql.ErrNoRows) {
				return translateError(err)
			}
		}
		return nil
	})
}
