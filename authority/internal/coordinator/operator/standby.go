package operator

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// IsStandby reports whether w is a controller that waits to take over from the controllers that have the leases
// of a scope. Such a wait is meant to last, so no view reports it as a problem. A device has no standby.
func IsStandby(w *waitqueue.Waiter, held []lease.Lease) bool {
	if w.Holder.Kind != lease.HolderController || len(held) == 0 {
		return false
	}
	for _, l := range held {
		isActiveController := l.Holder.Kind == lease.HolderController && l.Purpose == lease.Work && l.State != lease.Draining
		if !isActiveController || l.Scope.Kind() == scope.Device {
			return false
		}
	}
	return true
}
