package rpc

import (
	"maps"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// FromListDevicesRequest converts the filters and the page of a list of devices.
func FromListDevicesRequest(r *pb.ListDevicesRequest) operator.DeviceQuery {
	return operator.DeviceQuery{
		Scope:  r.GetScope(),
		Labels: r.GetLabels(),
		Page:   page.Request{Token: r.GetPageToken(), Limit: int(r.GetLimit())},
	}
}

// ToListDevicesResponse converts a page of devices. now is the time of the store.
func ToListDevicesResponse(found page.Of[operator.Device], now time.Time) *pb.ListDevicesResponse {
	out := &pb.ListDevicesResponse{NextPageToken: found.Next, Total: int32(found.Total)}
	for _, d := range found.Rows {
		out.Devices = append(out.Devices, toDevice(d, now))
	}
	return out
}

func toDevice(d operator.Device, now time.Time) *pb.Device {
	out := &pb.Device{
		Scope:            d.Scope.String(),
		Labels:           maps.Collect(d.Labels.All()),
		Nodes:            d.Nodes,
		State:            string(d.State),
		Status:           string(d.State),
		Reason:           d.Reason,
		Waiting:          int32(d.ByLabel.Count),
		Waiters:          toDeviceWaiters(d.ByLabel),
		WaitingByName:    int32(d.ByName.Count),
		WaitersByName:    toDeviceWaiters(d.ByName),
		RecentJobs:       int32(d.RecentJobs),
		RecentFailedJobs: int32(d.RecentFailedJobs),
		MissingPorts:     d.MissingPorts,
	}
	for _, l := range d.Leases {
		out.Leases = append(out.Leases, wire.ToLease(l, now))
	}
	return out
}

func toDeviceWaiters(q operator.DeviceQueue) (out []*pb.DeviceWaiter) {
	for _, place := range q.First {
		w := place.Waiter
		out = append(out, &pb.DeviceWaiter{Id: w.ID, Holder: wire.ToHolder(w.Holder), Labels: w.Selectors()})
	}
	return out
}
