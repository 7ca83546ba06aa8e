package localapi

import (
	"context"
	"errors"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// KeepAlive implements pb.KeepAliveServiceServer.
func (v *service) KeepAlive(ctx context.Context, r *pb.KeepAliveRequest) (*pb.KeepAliveResponse, error) {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	if r.GetClient() == "" {
		return nil, toStatus(&inputError{"client", "", "must be the id that the requests for the holds have named"})
	}
	if err := checkClient(r.GetClient()); err != nil {
		return nil, toStatus(err)
	}
	if err := v.s.cfg.Keeper.KeepAlive(ctx, peer.UID, r.GetClient()); err != nil {
		return nil, toStatus(err)
	}
	if ticket := r.GetReturnedTicket(); ticket != "" {
		err := v.s.cfg.Keeper.ReturnTicket(ctx, peer.UID, ticket)
		if err != nil && !errors.Is(err, node.ErrNoHold) {
			return nil, toStatus(err)
		}
	}
	return &pb.KeepAliveResponse{}, nil
}

// restartSilenceCount gives the client of a hold a whole hard deadline for its next keep-alive. An open effect
// protects a hold from the silence of its client. This protects it while the effect is being recorded.
func (s *Server) restartSilenceCount(ctx context.Context, held node.Held) error {
	client := held.Binding.Client
	if client == "" { // it has promised no keep-alives
		return nil
	}
	return s.cfg.Keeper.KeepAlive(ctx, held.UID, client)
}

// withClient returns b with the keep-alives that r promises.
func withClient(b node.Binding, r *pb.HoldRequest) node.Binding {
	b.Client = r.GetClient()
	b.SilenceNeedsFree = r.GetSilenceNeedsFree()
	return b
}

func checkClient(id string) error { return checkLengths(textField{"client", id, lease.MaxName}) }
