package localapi

import (
	"context"
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// checkDeviceSharing rejects a request for the devices of a job whose loan has ended. The node has forgotten such a
// loan, and would ask for another device.
func (v *service) checkDeviceSharing(ctx context.Context, peer Peer, r *pb.HoldRequest) error {
	if !r.GetShareDevices() {
		return nil
	}
	if r.GetDetach() != nil { // it would count as inside each step of its job
		return &inputError{"share_devices", "true", "must be absent beside detach"}
	}
	for name, id := range ownership.ParseAcquiredLeases(r.GetAcquired(), false) {
		if s, err := scope.Parse(name); err != nil || s.Kind() != scope.Device {
			continue
		}
		holds, err := v.s.cfg.Keeper.FindHolds(ctx, node.Filter{UID: peer.UID, Leases: []string{id}})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(holds, func(h node.Held) bool { return h.Term.State.IsHeld() }) {
			return &inputError{"acquired", name, "its lease has ended, or is of another user or machine, and no other device replaces it. " +
				"Acquire it again, or unset " + ownership.AcquiredVariable}
		}
	}
	return nil
}
