package nodeapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// handleExplainQuery explains a request or a lease of this node.
func (s *stream) handleExplainQuery(ctx context.Context, q *pb.ExplainRequest) *pb.DownFrame {
	x, err := s.service.Operator.ExplainNodeRequest(ctx, s.peer.Node, s.peer.Tenants, q.GetId())
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Explain{Explain: rpc.ToExplainResponse(x, s.service.Coordinator.StoreNow())}}
}
