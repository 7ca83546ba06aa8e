package nodeapi

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/compat"
)

// RenewCertificate implements the service. The certificate of the tunnel identifies the caller:
// nothing in the request names a node or tenant.
func (s *Sessions) RenewCertificate(ctx context.Context, r *pb.RenewCertificateRequest) (*pb.RenewCertificateResponse, error) {
	peer, ok := peerFromContext(ctx)
	if !ok {
		return nil, status.Error(codes.Unauthenticated, "no node certificate")
	}
	got, err := s.Coordinator.RenewCertificate(ctx, peer.caller(), r.GetCsrDer())
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	return &pb.RenewCertificateResponse{CertificateChainDer: got.Chain, CaDer: got.Roots}, nil
}

// ReportRejectedWrites adds rejected writes to the history of the leases of the calling node.
func (s *Sessions) ReportRejectedWrites(ctx context.Context, r *pb.ReportRejectedWritesRequest) (*pb.ReportRejectedWritesResponse, error) {
	peer, ok := peerFromContext(ctx)
	if !ok {
		return nil, status.Error(codes.Unauthenticated, "no node certificate")
	}
	if err := compat.Receive(compat.Authority, r); err != nil {
		return nil, err
	}
	var reports []nodes.RejectedWrites
	for _, w := range r.GetLeases() {
		ref := w.GetLease()
		reports = append(reports, nodes.RejectedWrites{
			Scope: ref.GetScope(),
			Lease: ref.GetLease(),
			Epoch: epoch.Epoch(ref.GetEpoch()),
			Total: w.GetTotal(),
			First: w.GetFirst(),
		})
	}
	retry, err := s.Coordinator.RecordRejectedWrites(ctx, peer.caller(), reports)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	return &pb.ReportRejectedWritesResponse{Retry: retry}, nil
}

// TokenSigner signs fencing tokens for the leases that nodes hold.
type TokenSigner struct {
	Signer signed.Signer
	Life   time.Duration // of each token
	Clock  clock.Clock
}

// Vouch signs a fencing token. The certificate of the tunnel identifies the holder of the lease.
func (s *Sessions) Vouch(ctx context.Context, r *pb.VouchRequest) (*pb.VouchResponse, error) {
	peer, ok := peerFromContext(ctx)
	switch {
	case !ok:
		return nil, status.Error(codes.Unauthenticated, "no node certificate")
	case s.TokenSigner == nil:
		return nil, status.Error(codes.Unimplemented, "this authority signs no fencing tokens: signing.key_file is not set")
	}
	if err := compat.Receive(compat.Authority, r); err != nil {
		return nil, err
	}
	ref := r.GetLease()
	l, err := s.Coordinator.Held(ctx, peer.caller(), ref.GetScope(), ref.GetLease(), epoch.Epoch(ref.GetEpoch()))
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	if l.IsShared() {
		return nil, status.Error(codes.FailedPrecondition, "a shared lease has no fencing token")
	}
	now := s.TokenSigner.Clock.Now()
	g := toSignedGrant(l, s.AuthorityID, now.Add(s.TokenSigner.Life).Truncate(time.Second))
	token, err := s.TokenSigner.Signer.Sign(g)
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	return &pb.VouchResponse{Token: token, ValidFor: durationpb.New(g.Expires.Sub(now))}, nil
}

func toSignedGrant(l lease.Lease, authority string, expires time.Time) signed.Grant {
	g := signed.Grant{Authority: authority, Scope: l.Scope, Epoch: l.Epoch, Lease: l.ID, Node: l.Node, Expires: expires}
	for _, slot := range l.Slots {
		g.Slots = append(g.Slots, uint32(slot))
	}
	return g
}
