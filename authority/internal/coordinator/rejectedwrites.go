package coordinator

import "github.com/forgeyard/concurrency/shared/lease"

const (
	// MarkRejectedWrites is the number of stale writes of a lease, in decimal. No rule reads it.
	MarkRejectedWrites lease.Mark = "rejected-writes"
	// ActionWriteRejected is the audit line for the first stale write of a lease.
	ActionWriteRejected = "write-rejected"
)
