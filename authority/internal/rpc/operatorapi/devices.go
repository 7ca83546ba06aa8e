package operatorapi

import (
	"context"
	"maps"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/wire"
)

// DeviceService implements pb.DeviceServiceServer; the caller is in the context.
type DeviceService struct {
	pb.UnsafeDeviceServiceServer
	Coordinator *operator.Coordinator
}

// ListDevices implements the service.
func (s *DeviceService) ListDevices(ctx context.Context, r *pb.ListDevicesRequest) (*pb.ListDevicesResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	found, err := s.Coordinator.Devices(ctx, p, operator.DeviceQuery{
		Scope: r.GetScope(), Labels: r.GetLabels(), Page: page.Request{Token: r.GetPageToken(), Limit: int(r.GetLimit())},
	})
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	out := &pb.ListDevicesResponse{NextPageToken: found.Next, Total: int32(found.Total)}
	for _, d := range found.Rows {
		row := &pb.Device{Scope: d.Scope.String(), Labels: maps.Collect(d.Labels.All()), Nodes: d.Nodes, State: string(d.State), Reason: d.Reason}
		for _, l := range d.Leases {
			row.Leases = append(row.Leases, wire.ToLease(l, s.Coordinator.StoreNow()))
		}
		row.Waiting = int32(d.ByLabel.Count)
		for _, place := range d.ByLabel.First {
			w := place.Waiter
			row.Waiters = append(row.Waiters, &pb.DeviceWaiter{Id: w.ID, Holder: wire.ToHolder(w.Holder), Labels: w.Selectors()})
		}
		out.Devices = append(out.Devices, row)
	}
	return out, nil
}
