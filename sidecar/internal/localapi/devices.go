package localapi

import (
	"context"
	"fmt"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// parseDeviceAsks reads a request for any devices. The authority checks its other options.
func (v *service) parseDeviceAsks(r *pb.HoldRequest) ([]node.Ask, error) {
	switch {
	case r.GetScope() != "" || len(r.GetMore()) > 0:
		return nil, &inputError{"scope", r.GetScope(), "must be absent beside any; nest the two requests instead"}
	case r.GetUnits() > 1 || r.GetReservation() != "" || r.ExpectedVersion != nil:
		return nil, &inputError{"any", "", "cannot be combined with units, reservation or expected_version, which are about a named scope"}
	case len(r.GetAny()) > lease.MaxScopes:
		return nil, &inputError{"any", fmt.Sprint(len(r.GetAny())), fmt.Sprintf("a request asks for at most %d devices", lease.MaxScopes)}
	}
	var out []node.Ask
	for i, text := range r.GetAny() {
		a, err := v.parseSelector(text)
		if err == nil && i > 0 && a.Scope != out[0].Scope {
			err = fmt.Errorf("must be of the tenant %s, as the first one is", out[0].Scope.Tenant())
		}
		if err != nil {
			return nil, &inputError{"any", text[:min(len(text), lease.MaxName)], err.Error()}
		}
		out = append(out, a)
	}
	return out, nil
}

// parseSelector reads labels with an optional tenant before them.
func (v *service) parseSelector(text string) (a node.Ask, err error) {
	tenant, labels := device.CutTenant(text)
	if a.Labels, err = device.ParseLabels(labels); err != nil {
		return a, err
	}
	if tenant == "" {
		own := v.s.cfg.Tenants()
		if len(own) != 1 {
			return a, fmt.Errorf("must begin with the tenant, as in acme/%s, because this node has several: %s", a.Labels, strings.Join(own, ", "))
		}
		tenant = own[0]
	}
	a.Scope, err = device.Queue(tenant)
	return a, err
}

// TakeOffline implements pb.HeldDeviceServiceServer.
func (v *service) TakeOffline(ctx context.Context, r *pb.TakeOfflineRequest) (*pb.TakeOfflineResponse, error) {
	reason := strings.TrimSpace(r.GetReason())
	if reason == "" {
		return nil, toStatus(&inputError{"reason", "", "must say what is wrong with the device"})
	}
	if err := checkLengths(textField{"reason", reason, lease.MaxReason}); err != nil {
		return nil, toStatus(err)
	}
	_, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err == nil && held.Term.Lease == "" {
		err = node.ErrNoHold
	}
	if err == nil {
		err = v.s.cfg.Keeper.DrainDevice(ctx, node.DrainCommand{LeaseRef: node.RefOf(held.Term), Reason: reason})
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.TakeOfflineResponse{}, nil
}
