package operatorapi

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/wire"
)

// ScopeService implements pb.ScopeServiceServer; the caller is in the context.
type ScopeService struct {
	pb.UnsafeScopeServiceServer
	Coordinator *operator.Coordinator
}

// ListScopes implements the service.
func (s *ScopeService) ListScopes(ctx context.Context, r *pb.ListScopesRequest) (*pb.ListScopesResponse, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	found, err := s.Coordinator.Scopes(ctx, p, r.GetScope(), page.Request{Token: r.GetPageToken(), Limit: int(r.GetLimit())})
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	out := &pb.ListScopesResponse{NextPageToken: found.Next, Total: int32(found.Total)}
	for _, listed := range found.Rows {
		row := &pb.ListedScope{Scope: listed.Scope.String(), State: string(listed.State), Waiting: int32(listed.Waiting)}
		for _, h := range listed.Holders {
			row.Holders = append(row.Holders, wire.ToHolder(h))
		}
		if !listed.LastGranted.IsZero() {
			row.LastGrantedAt = timestamppb.New(listed.LastGranted)
		}
		out.Scopes = append(out.Scopes, row)
	}
	return out, nil
}
