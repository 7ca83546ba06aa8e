package wire

import "github.com/forgeyard/concurrency/shared/lease"

// toLegacyEndedBy returns the field ended_by of a lease.
// Caller 0.3: its sidecar reads no marks, and learns from this field that a delegation was recalled. Any other lease
// without an end leaves it empty.
func toLegacyEndedBy(l *lease.Lease) string {
	switch {
	case l.EndReason != "":
		return l.EndedBy
	case l.IsRecalled():
		return l.GivenBackBy()
	}
	return ""
}
