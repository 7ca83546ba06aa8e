package memory

import (
	"context"
	"fmt"
	"maps"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

var _ store.LeaseMarks = (*Store)(nil)

// MarkEndedLease implements store.LeaseMarks.
func (s *Store) MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error {
	return s.runWrite(ctx, "MarkEndedLease", func(c *call) error {
		if err := c.lockScopes([]scope.ID{before.Scope.ID()}); err != nil {
			return err
		}
		l, exists := c.leases.get(before.ID)
		if !exists || l.State != lease.Ended || !maps.Equal(l.Marks, before.Marks) {
			return fmt.Errorf("%w: lease %s has changed", store.ErrConflict, before.ID)
		}
		l.Marks = marks
		c.leases.put(l)
		for _, line := range lines {
			line.At = c.now()
			c.audit.add(line)
		}
		return nil
	})
}
