package store

import (
	"context"

	"github.com/forgeyard/concurrency/shared/lease"
)

// LeaseMarks is optional. Without it, the history of a scope has no rejected writes.
type LeaseMarks interface {
	// MarkEndedLease replaces the marks of an ended lease and adds the audit lines, with the store's time, in one
	// transaction. It is for marks that no rule reads. A transaction that has loaded the lease commits first.
	// It fails with ErrConflict unless the lease has ended and still has the marks of before.
	MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error
}
