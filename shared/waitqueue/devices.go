package waitqueue

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/device"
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
