package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
)

var _ store.LeaseMarks = (*Store)(nil)

// lockUnsettledScope waits for the transactions that may write an ended lease. They write only unsettled ones,
// and never from the record cache, so a settled lease needs no lock that a grant could wait for.
const lockUnsettledScope = `SELECT 1 FROM scope WHERE id = (SELECT scope_id FROM lease WHERE id = $1 AND unsettled) FOR UPDATE`

const markEndedLease = `WITH changed AS (UPDATE lease SET marks = $3 WHERE id = $1 AND state = 'ended' AND marks = $2 RETURNING id),
	audited AS (INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason)
		SELECT clock_timestamp(), a.* FROM changed, unnest($4::text[], $5::text[], $6::text[], $7::text[], $8::text[], $9::bigint[], $10::text[]) a)
	SELECT count(*) FROM changed`

// MarkEndedLease implements store.LeaseMarks. The statements of a pipeline are one transaction.
func (s *Store) MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error {
	var changed int
	p := &pgx.Batch{}
	p.Queue(lockUnsettledScope, before.ID)
	update := p.Queue(markEndedLease, before.ID, sqlread.EncodeMarks(before.Marks), sqlread.EncodeMarks(marks),
		columnArray(lines, func(a lease.Audit) string { return a.Actor }),
		columnArray(lines, func(a lease.Audit) string { return a.Action }),
		columnArray(lines, func(a lease.Audit) string { return a.Scope }),
		columnArray(lines, func(a lease.Audit) string { return a.Lease }),
		columnArray(lines, func(a lease.Audit) string { return a.Node }),
		columnArray(lines, func(a lease.Audit) int64 { return int64(a.Epoch) }),
		columnArray(lines, func(a lease.Audit) string { return a.Reason }))
	update.QueryRow(func(row pgx.Row) error { return row.Scan(&changed) })
	if err := s.pool.SendBatch(ctx, p).Close(); err != nil {
		return translateError(err)
	}
	if changed == 0 {
		return fmt.Errorf("%w: lease %s has changed", store.ErrConflict, before.ID)
	}
	return nil
}
