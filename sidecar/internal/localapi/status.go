package localapi

import (
	"context"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Status implements pb.LocalServiceServer.
func (v *service) Status(ctx context.Context, r *pb.StatusRequest) (*pb.StatusResponse, error) {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	held, err := v.listRequestedHolds(ctx, peer, r)
	if err != nil {
		return nil, toStatus(err)
	}
	return v.buildStatus(peer, held), nil
}

func (v *service) listRequestedHolds(ctx context.Context, peer Peer, r *pb.StatusRequest) ([]node.Held, error) {
	if r.GetOmitHolds() {
		return nil, v.s.cfg.Keeper.Sync(ctx) // a keeper that hangs or has stopped must not look healthy
	}
	if !hasFilter(r) {
		return v.s.cfg.Keeper.Holds(ctx)
	}
	filter, err := parseFilter(peer, r)
	if err != nil {
		return nil, err
	}
	return v.s.cfg.Keeper.FindHolds(ctx, filter)
}

func hasFilter(r *pb.StatusRequest) bool {
	hasList := len(r.GetLeases()) > 0 || len(r.GetScopes()) > 0
	hasText := r.GetLineage() != "" || r.GetJobSuffix() != "" || r.GetHoldKey() != ""
	return hasList || hasText
}

// parseFilter selects only the peer's own holds, because nobody else may learn their lineage or job.
func parseFilter(peer Peer, r *pb.StatusRequest) (node.Filter, error) {
	filter := node.Filter{UID: peer.UID, Leases: r.GetLeases(), Lineage: r.GetLineage(), JobSuffix: r.GetJobSuffix()}
	for _, name := range r.GetScopes() {
		s, err := scope.Parse(name)
		if err != nil {
			return node.Filter{}, err
		}
		filter.Scopes = append(filter.Scopes, s)
	}
	if r.GetHoldKey() != "" {
		key, err := ownership.ParseKey(r.GetHoldKey())
		if err != nil {
			return node.Filter{}, err
		}
		filter.Key = key
	}
	return filter, nil
}
