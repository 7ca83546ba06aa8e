package coordinator

// ActionWriteRejected is the audit line for the first stale write of a lease.
const ActionWriteRejected = "write-rejected"
