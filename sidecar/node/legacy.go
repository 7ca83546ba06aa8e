package node

import (
	"cmp"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
)

// parkReason returns the reason that a refusal would have.
//
// Data 0.1: a waiter that its authority has stored has the reason only in the text, before the first colon.
func (s *QueueStatus) parkReason() lease.Reason {
	why, _, _ := strings.Cut(s.Parked, ":")
	return cmp.Or(s.ParkedFor, lease.Reason(why))
}
