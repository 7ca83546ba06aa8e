package localapi

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/plaintext"
)

// explainTimeout includes the wait for a connection to the authority.
const explainTimeout = 15 * time.Second

// requestService explains the requests of this node. Prioritize stays unimplemented, because it is for
// operators.
type requestService struct {
	pb.UnimplementedRequestServiceServer
	explain func(ctx context.Context, id string) (*pb.ExplainResponse, error)
	running chan struct{} // one query at a time, because heartbeats share its stream to the authority
}

func (v requestService) Explain(ctx context.Context, r *pb.ExplainRequest) (*pb.ExplainResponse, error) {
	if _, err := peerFromContext(ctx); err != nil {
		return nil, toStatus(err)
	}
	if _, err := ulid.ParseStrict(r.GetId()); err != nil {
		return nil, toStatus(&inputError{"id", r.GetId(), "must be the ULID of a request or a lease"})
	}
	x, err := v.queryAuthority(ctx, r.GetId())
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, status.Errorf(codes.Unavailable, "its authority did not respond within %s", explainTimeout)
	}
	return x, toStatus(err)
}

func (v requestService) queryAuthority(ctx context.Context, id string) (*pb.ExplainResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	select {
	case v.running <- struct{}{}:
		defer func() { <-v.running }()
		return v.explain(ctx, id)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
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
		return nil, status.Error(codes.Unavailable, plaintext.Visible("no connection to its authority: "+cmp.Or(s.Detail, "the sidecar is connecting")))
	case s.State != "confirmed":
		return nil, status.Error(codes.Unavailable, plaintext.Visible(cmp.Or(s.Detail, "its authority does not confirm the session")))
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
