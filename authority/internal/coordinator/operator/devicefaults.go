package operator

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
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

// ListDeviceFaults returns the faults of the devices of all tenants. It checks no rights, and asks no sidecar.
func (c *Coordinator) ListDeviceFaults(ctx context.Context) ([]DeviceFault, error) {
	devices := c.core.Inventory().All()
	if len(devices) == 0 {
		return nil, nil
	}
	records, err := c.readDeviceRecords(ctx, store.Selection{}.And(allDevices), devices)
	if err != nil {
		return nil, fmt.Errorf("read the state of the devices: %w", err)
	}
	rules := c.Facts()
	var faults []DeviceFault
	for _, d := range devices {
		fault := c.collectDeviceFacts(rules, records, d).deriveFault()
		if fault.Cause != "" {
			faults = append(faults, fault)
		}
	}
	return faults, nil
}

// deriveFault decides for the gauge and for the dashboard. It does not follow the state of the device, because
// a lease, a retry or a freeze hides a fault there.
func (d deviceFacts) deriveFault() DeviceFault {
	s := d.device.Scope
	switch {
	case !d.isExpectedToWork():
		return DeviceFault{}
	case d.nodes.areAllSilent(s.Tenant(), d.device.Nodes):
		return DeviceFault{Scope: s, Cause: FaultNoNode, Nodes: d.device.Nodes}
	case d.nodes.areAllSilent(s.Tenant(), d.resetNodes):
		return DeviceFault{Scope: s, Cause: FaultNoNode, Nodes: d.resetNodes}
	case d.record.State == lease.Quarantined || d.reset.isFault():
		return DeviceFault{Scope: s, Cause: FaultReset}
	}
	return DeviceFault{}
}

// isExpectedToWork is false for a device that an operator has drained, or that another site owns.
func (d deviceFacts) isExpectedToWork() bool {
	return d.rules.CheckOwnedHere(d.device.Scope) == nil && d.describeInForce(reservation.Drain) == ""
}

// isFault reports whether the reset keeps its device from working. The start of a run does not change that,
// so the fault of a dead host lasts until the device has been reset.
func (r *Reset) isFault() bool {
	if r == nil {
		return false
	}
	return r.IsOverdue || r.isDelayed || r.Failures >= failedResetsUntilFault
}
