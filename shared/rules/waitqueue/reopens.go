package waitqueue

import (
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// ReopensAutomatically reports whether a scope that is closed for this reason opens without an operator:
// reservations begin and end in time, a reset hook runs by itself, nodes report after a data loss, and timed
// blocks and keeps end. A request that is parked for any other reason fails, unless it is patient.
func ReopensAutomatically(why lease.Reason) bool { return lease.Reasons()[why].ReopensItself }

// NeedsPatience reports whether w is parked for a reason at which its sidecar gives up, unless its job is patient.
func (w Waiter) NeedsPatience() bool {
	return w.Parked != "" && !w.Heir && !ReopensAutomatically(w.ParkedFor)
}

// cancelAsTimeoutMargin is how long before the end of its wait a cancelled request counts as timed out. A
// sidecar counts the wait from before it has sent the request, so it usually gives up first.
const cancelAsTimeoutMargin = time.Second

// IsCancelATimeout reports whether a sidecar that cancels w at this time does so because the wait has ended.
func (w Waiter) IsCancelATimeout(at time.Time) bool {
	return w.WaitUntil.Sub(at) <= cancelAsTimeoutMargin
}

// ShownReason is Reason as users see it.
func (w Waiter) ShownReason() lease.Reason {
	if w.Reason == lease.Cancelled && w.IsCancelATimeout(w.EndedAt) {
		return lease.WaitOver
	}
	return w.Reason
}
