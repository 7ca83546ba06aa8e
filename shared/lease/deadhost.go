package lease

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// The hosts of a device are the nodes that have its reset hook. While all of them are dead, the device is
// probably dead too, and no reset could follow a job (DESIGN 3, ScopePolicy 3).

// markHostDown says that all hosts of the scope were dead while the lease was held or unsettled, or that its
// reset failed on a host that had just returned. A failed reset is then retried under any hook, because the USB
// or the relay of a host can start later than its sidecar.
const markHostDown Mark = "host-down"

// HasLostHost reports whether the host of the scope was down during l, or just before or after it.
func (l Lease) HasLostHost() bool { return l.hasMark(markHostDown) }

func (c Case) hasLostHost() bool {
	return slices.ContainsFunc(c.Leases, Lease.HasLostHost) || slices.ContainsFunc(c.Unsettled, Lease.HasLostHost)
}

// retriesReset reports whether a failed reset of the scope is retried. Otherwise it quarantines the scope.
func (p Policy) retriesReset(c Case) bool { return p.ResetHook == HealingHook || c.hasLostHost() }

// RecordDeadHost handles a device whose nodes with the reset hook are all dead. It marks the leases of the device,
// and ends none. With mustClose, an idle device is blocked until its reset. standInID is a fresh lease id.
func (f Facts) RecordDeadHost(p Policy, c Case, mustClose bool, standInID string) Change {
	if p.ResetHook == NoResetHook || f.CheckSiteMayGrant(c.Scope.Scope.String(), false) != nil {
		return Change{}
	}
	var ch Change
	if mustClose && f.isIdleInService(p, c) {
		ch, _ = f.CloseForMissedReset(p, c.Scope, standInID, "its host was down") // without an epoch, no grant follows either
	} else {
		ch.Leases = slices.DeleteFunc(slices.Concat(c.Leases, c.Unsettled), Lease.HasLostHost)
	}
	for i := range ch.Leases {
		ch.Leases[i].setMark(markHostDown, "")
	}
	return ch
}

// isIdleInService reports whether a scope is open, and nobody holds it or may use it by hand.
func (f Facts) isIdleInService(p Policy, c Case) bool {
	isGivenToOperator := slices.ContainsFunc(c.Reservations, func(r reservation.Reservation) bool {
		return r.Kind != reservation.Freeze && f.IsInForce(r)
	})
	return f.EffectiveRecord(p, c.Scope).State == Open && len(c.Leases) == 0 && !isGivenToOperator
}
