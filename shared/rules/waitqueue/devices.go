package waitqueue

import (
	"cmp"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// DeviceRequest asks for any one device that matches a selector. Make it with NewDeviceRequest, and read it with Wanted.
type DeviceRequest struct {
	// Labels is the selector, if that has only equalities. Otherwise it is unmatchedLabels.
	Labels device.Labels `json:"labels"`
	// Selector is empty if Labels says it all.
	Selector device.Selector `json:"selector,omitempty"`
	Lease    string          `json:"lease"`
	Scope    scope.Scope     `json:"scope,omitzero"` // the device that was granted
}

// unmatchedLabels matches no device. So a waiter whose Selector is lost is refused, and gets no device that it has
// excluded.
// Data 0.8: its stored waiters and digests have this text.
const unmatchedLabels device.Labels = "labels that this replica can match: its release lacks selectors such as name!=value; upgrade all replicas"

// NewDeviceRequest returns the ask for a device that is to get the lease with this id.
func NewDeviceRequest(wanted device.Selector, leaseID string) DeviceRequest {
	if wanted.HasOnlyEqualities() {
		return DeviceRequest{Labels: device.Labels(wanted), Lease: leaseID}
	}
	return DeviceRequest{Labels: unmatchedLabels, Selector: wanted, Lease: leaseID}
}

// Wanted returns the selector that the device must match.
func (a DeviceRequest) Wanted() device.Selector { return cmp.Or(a.Selector, device.Selector(a.Labels)) }

// AsksForDevices reports whether the authority chooses the scopes of w. Its only ScopeRequest then names the
// queue of its tenant's devices, and takes no unit.
func (w Waiter) AsksForDevices() bool { return len(w.Devices) > 0 }

// AsksForSeveralDevices reports whether devices can be set aside for w.
func (w Waiter) AsksForSeveralDevices() bool { return len(w.Devices) > 1 }

// IsPeerOf reports whether l is a device of a job that runs beside w, and so ends without w. The parallel
// jobs of a pipeline have one lineage. A nested job has a part of that lineage, or is Enclosed.
func (w Waiter) IsPeerOf(l lease.Lease) bool {
	if !w.AsksForDevices() || w.Enclosed {
		return false
	}
	isDeviceOfJob := l.Scope.Kind() == scope.Device && !l.IsKeep()
	return isDeviceOfJob && l.Lineage == w.Lineage
}

// LeaseRequests returns a ScopeRequest for each lease that w gets. A device that is not chosen yet has the scope
// of the queue.
func (w Waiter) LeaseRequests() []ScopeRequest {
	if !w.AsksForDevices() {
		return w.ScopeRequests
	}
	out := make([]ScopeRequest, len(w.Devices))
	for i, d := range w.Devices {
		out[i] = ScopeRequest{Scope: cmp.Or(d.Scope, w.ScopeRequests[0].Scope), Units: 1, Lease: d.Lease}
	}
	return out
}

// Selectors returns the selector of each device that w asks for.
func (w Waiter) Selectors() (all []string) {
	for _, d := range w.Devices {
		all = append(all, string(d.Wanted()))
	}
	return all
}
