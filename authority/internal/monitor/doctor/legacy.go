package doctor

import (
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
)

// reasonNamesResetHook is for a quarantine that is older than the retention of the audit log.
// Data 0.5: the row of a scope has the cause only in its text.
func reasonNamesResetHook(r lease.Record) bool {
	return strings.HasPrefix(r.Reason, "the reset hook ")
}
