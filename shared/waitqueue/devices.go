package waitqueue

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// DeviceAsk asks for any one device that has the labels.
type DeviceAsk struct {
	Labels device.Labels `json:"labels"`
	Lease  string        `json:"lease"`
	Scope  scope.Scope   `json:"scope,omitzero"` // the device that was granted
}

// AsksForDevices reports whether the authority chooses the scopes of w. Its only Ask then names the
// queue of its tenant's devices, and takes no unit.
func (w Waiter) AsksForDevices() bool { return len(w.Devices) > 0 }

// IsPeerOf reports whether l is a device of a job that runs beside w, and so ends without w. The parallel
// jobs of a pipeline have one lineage. A nested job has a part of that lineage, or is Enclosed.
func (w Waiter) IsPeerOf(l lease.Lease) bool {
	if !w.AsksForDevices() || w.Enclosed {
		return false
	}
	isDeviceOfJob := l.Scope.Kind() == scope.Device && !l.IsKeep()
	return isDeviceOfJob && l.Lineage == w.Lineage
}

// LeaseAsks returns an Ask for each lease that w gets. A device that is not chosen yet has the scope
// of the queue.
func (w Waiter) LeaseAsks() []Ask {
	if !w.AsksForDevices() {
		return w.Asks
	}
	out := make([]Ask, len(w.Devices))
	for i, d := range w.Devices {
		out[i] = Ask{Scope: cmp.Or(d.Scope, w.Asks[0].Scope), Units: 1, Lease: d.Lease}
	}
	return out
}

// Selectors returns the labels of each device that w asks for.
func (w Waiter) Selectors() (all []string) {
	for _, d := range w.Devices {
		all = append(all, string(d.Labels))
	}
	return all
}
