package localapi

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// queryTimeout includes the wait for a connection to the authority.
const queryTimeout = 15 * time.Second

// querySlot admits one query of a user at a time, because heartbeats share its stream to the authority.
type querySlot chan struct{}

// queryAuthority waits for the slot, and sends a query. Its error is a status.
func queryAuthority[Q, R any](ctx context.Context, slot querySlot, send func(context.Context, Q) (R, error), query Q) (response R, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	select {
	case slot <- struct{}{}:
		defer func() { <-slot }()
		response, err = send(ctx, query)
	case <-ctx.Done():
		err = ctx.Err()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return response, status.Errorf(codes.Unavailable, "its authority did not respond within %s", queryTimeout)
	}
	return response, toStatus(err)
}

// requestService explains the requests of this node. Prioritize stays unimplemented, because it is for
// operators.
type requestService struct {
	pb.UnimplementedRequestServiceServer
	explain func(ctx context.Context, id string) (*pb.ExplainResponse, error)
	slot    querySlot
}

func (v requestService) Explain(ctx context.Context, r *pb.ExplainRequest) (*pb.ExplainResponse, error) {
	if _, err := peerFromContext(ctx); err != nil {
		return nil, toStatus(err)
	}
	if _, err := ulid.ParseStrict(r.GetId()); err != nil {
		return nil, toStatus(&inputError{"id", r.GetId(), "must be the ULID of a request or a lease"})
	}
	return queryAuthority(ctx, v.slot, v.explain, r.GetId())
}

// deviceService lists the devices that this node may acquire.
type deviceService struct {
	pb.UnsafeDeviceServiceServer
	list func(context.Context, *pb.ListDevicesRequest) (*pb.ListDevicesResponse, error)
	slot querySlot
}

// maxDeviceQuery bounds a query, in bytes. A frame above the limit of the authority would end the stream of the
// session.
const maxDeviceQuery = 16 << 10

func (v deviceService) ListDevices(ctx context.Context, r *pb.ListDevicesRequest) (*pb.ListDevicesResponse, error) {
	if _, err := peerFromContext(ctx); err != nil {
		return nil, toStatus(err)
	}
	if size := proto.Size(r); size > maxDeviceQuery {
		return nil, status.Errorf(codes.InvalidArgument, "the filters and the page token have %d bytes: must be at most %d", size, maxDeviceQuery)
	}
	return queryAuthority(ctx, v.slot, v.list, r)
}

// ownerTimeout is short, because the caller has other sites to ask.
const ownerTimeout = 2 * time.Second

// CheckOwner implements pb.OwnerServiceServer. An authority that has lost its database still responds,
// but it confirms no session.
func (v *service) CheckOwner(ctx context.Context, r *pb.CheckOwnerRequest) (*pb.CheckOwnerResponse, error) {
	if _, err := peerFromContext(ctx); err != nil {
		return nil, toStatus(err)
	}
	switch s := v.s.cfg.Keeper.Status(); {
	case v.s.cfg.Uplink() == "":
		return nil, status.Error(codes.Unavailable, safetext.Visible("no connection to its authority: "+cmp.Or(s.Detail, "the sidecar is connecting")))
	case s.State != "confirmed":
		return nil, status.Error(codes.Unavailable, safetext.Visible(cmp.Or(s.Detail, "its authority does not confirm the session")))
	}
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	scopes := r.GetScopes()
	if tenants := v.s.cfg.Tenants(); len(scopes) == 0 && len(tenants) == 1 { // a request for any device
		queue, _ := device.Queue(tenants[0]) // a certificate has valid tenants
		scopes = []string{queue.String()}
	}
	owner, whyNot, err := v.s.cfg.CheckOwner(ctx, scopes)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, status.Errorf(codes.Unavailable, "its authority did not respond within %s", ownerTimeout)
	}
	return &pb.CheckOwnerResponse{Owner: owner, Detail: whyNot}, toStatus(err)
}
