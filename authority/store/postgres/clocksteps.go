package postgres

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
)

var _ store.ClockSteps = (*Store)(nil)

// CountClockStep implements store.ClockSteps.
func (s *Store) CountClockStep(ctx context.Context) (count int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = s.pool.QueryRow(ctx, `UPDATE authority SET clock_steps = clock_steps + 1 RETURNING clock_steps`).Scan(&count)
	return count, translateError(err)
}
