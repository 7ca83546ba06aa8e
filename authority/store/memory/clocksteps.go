package memory

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
)

var _ store.ClockSteps = (*Store)(nil)

// CountClockStep implements store.ClockSteps.
func (s *Store) CountClockStep(ctx context.Context) (count int64, err error) {
	err = s.runWrite(ctx, "CountClockStep", func(c *call) error {
		c.authority.clockSteps++
		count = c.authority.clockSteps
		return nil
	})
	return zeroOnError(count, err)
}
