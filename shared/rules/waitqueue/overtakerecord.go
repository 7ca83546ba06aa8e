package waitqueue

import (
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
)

// PassRecord records how later requests have passed a waiter for several devices. It lets the authority bring that to
// an end (DESIGN 3, Devices). A replica that drops it only lets more requests pass.
type PassRecord struct {
	// Taken has the devices that were set aside for the waiter when they were last granted.
	Taken []scope.Scope `json:"taken,omitempty"`
	// StalledAt is since when a request may not pass, although the waiter may wait for its process. It is zero
	// if none has been held back since the last stall has ended.
	StalledAt time.Time `json:"stalled_at,omitzero"`
	// Stalls counts the passes that have ended such a stall.
	Stalls int `json:"stalls,omitempty"`
}

// IsZero reports whether nothing is recorded.
func (p PassRecord) IsZero() bool { return len(p.Taken) == 0 && p.StalledAt.IsZero() && p.Stalls == 0 }
