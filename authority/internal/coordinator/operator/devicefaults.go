package operator

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// failedResetsUntilFault is the number of failures in a row from which a reset counts as failing.
const failedResetsUntilFault = 3

// FaultCause says why a device cannot work.
type FaultCause string

// The causes. The first that applies counts.
const (
	FaultNoNode FaultCause = "no-node" // none of its nodes is alive, or none that has its reset hook
	FaultReset  FaultCause = "reset"   // its reset or health check keeps failing or is late, or it is quarantined
)

// DeviceFault is a device that cannot work until somebody repairs it or its host.
type DeviceFault struct {
	Scope scope.Scope
	Cause FaultCause // empty: the device has no fault
	Nodes []string   // with FaultNoNode: the names or patterns of the nodes that are not alive
}

// ListDeviceFaults returns the faults of the devices of the set, by name.
func (set *ScopeSet) ListDeviceFaults() (faults []DeviceFault) {
	for s := range set.devices {
		f := set.Of(s)
		if fault := f.deriveFault(); fault.Cause != "" {
			faults = append(faults, fault)
		}
	}
	slices.SortFunc(faults, func(a, b DeviceFault) int { return a.Scope.Compare(b.Scope) })
	return faults
}

// deriveFault decides for the gauge and for the dashboard. It does not follow the status of the device, because
// a lease, a retry or a freeze hides a fault there.
func (f *ScopeFacts) deriveFault() DeviceFault {
	s := f.Record.Scope
	isExpectedToWork := f.Rules.CheckOwnedHere(s) == nil && f.InForce(reservation.Drain) == nil
	switch {
	case !isExpectedToWork:
		return DeviceFault{}
	case len(f.device.silentNodes) > 0:
		return DeviceFault{Scope: s, Cause: FaultNoNode, Nodes: f.device.silentNodes}
	case len(f.device.silentResetNodes) > 0:
		return DeviceFault{Scope: s, Cause: FaultNoNode, Nodes: f.device.silentResetNodes}
	case f.Record.State == lease.Quarantined || f.findReset().isFault():
		return DeviceFault{Scope: s, Cause: FaultReset}
	}
	return DeviceFault{}
}

// isOutOfService reports whether the status is more than the normal wait for a holder or a reset.
func (f *ScopeFacts) isOutOfService(status ScopeStatus) bool {
	if status == StatusResetting && f.findReset() != nil {
		return f.findReset().Failures > 0 || len(f.device.silentResetNodes) > 0
	}
	return slices.Contains([]ScopeStatus{StatusQuarantined, StatusDrained, StatusFrozen, StatusBlocked}, status)
}

// isFault reports whether the reset keeps its device from working. The start of a run does not change that,
// so the fault of a dead host lasts until the device has been reset.
func (r *Reset) isFault() bool {
	if r == nil {
		return false
	}
	return r.IsOverdue || r.isDelayed || r.Failures >= failedResetsUntilFault
}
