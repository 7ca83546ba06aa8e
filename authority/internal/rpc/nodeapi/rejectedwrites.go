package nodeapi

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// ReportRejectedWrites adds rejected writes to the history of the leases of the calling node.
func (s *Sessions) ReportRejectedWrites(ctx context.Context, r *pb.ReportRejectedWritesRequest) (*pb.ReportRejectedWritesResponse, error) {
	peer, ok := peerFromContext(ctx)
	if !ok {
		return nil, status.Error(codes.Unauthenticated, "no node certificate")
	}
	if err := ability.Receive(ability.Authority, r); err != nil {
		return nil, err
	}
	var reports []nodes.RejectedWrites
	for _, w := range r.GetLeases() {
		ref := w.GetLease()
		reports = append(reports, nodes.RejectedWrites{
			Scope: ref.GetScope(), Lease: ref.GetLease(), Epoch: epoch.Epoch(ref.GetEpoch()), Total: w.GetTotal(), First: w.GetFirst(),
		})
	}
	retry, err := s.Coordinator.RecordRejectedWrites(ctx, peer.caller(), reports)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	return &pb.ReportRejectedWritesResponse{Retry: retry}, nil
}
