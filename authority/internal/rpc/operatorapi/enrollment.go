package operatorapi

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// EnrollmentService implements pb.EnrollmentServiceServer; the token in the request is the proof.
type EnrollmentService struct {
	pb.UnsafeEnrollmentServiceServer

	Coordinator *nodes.Coordinator
	Site        string // empty: the authority has no name
}

var _ pb.EnrollmentServiceServer = (*EnrollmentService)(nil)

// Enroll implements the service.
func (s *EnrollmentService) Enroll(ctx context.Context, r *pb.EnrollRequest) (*pb.EnrollResponse, error) {
	if why := rpc.SiteMismatch(r.GetSite(), s.Site); why != "" {
		return nil, status.Error(codes.FailedPrecondition, why)
	}
	got, err := s.Coordinator.Enroll(ctx, r.GetToken(), r.GetNode(), r.GetCsrDer(), r.GetOneJob())
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	return &pb.EnrollResponse{CertificateChainDer: got.Chain, CaDer: got.Roots, Site: s.Site}, nil
}
