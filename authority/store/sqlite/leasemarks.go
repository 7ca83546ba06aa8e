package sqlite

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

var _ store.LeaseMarks = (*Store)(nil)

// MarkEndedLease implements store.LeaseMarks.
func (s *Store) MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		done, err := tx.ExecContext(ctx, `UPDATE lease SET marks = ? WHERE id = ? AND state = 'ended' AND marks = ?`,
			sqlread.EncodeMarks(marks), before.ID, sqlread.EncodeMarks(before.Marks))
		if err != nil {
			return translateError(err)
		}
		if n, err := done.RowsAffected(); err != nil || n == 0 {
			return fmt.Errorf("%w: lease %s has changed", store.ErrConflict, before.ID)
		}
		for _, line := range lines {
			if err := s.recordAuditLine(ctx, tx, line); err != nil {
				return err
			}
		}
		return nil
	})
}
