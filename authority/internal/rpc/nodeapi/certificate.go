package nodeapi

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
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
