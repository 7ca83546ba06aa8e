package localapi

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Detach implements pb.HoldServiceServer.
func (v *service) Detach(ctx context.Context, r *pb.DetachRequest) (*pb.DetachResponse, error) {
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(err)
	}
	if b := held.Binding; b.Work != "" || b.PID != 0 {
		return nil, toStatus(&inputError{"hold_key", "", "must be of a hold that is bound to a stream or a time, and that has no work"})
	}
	b, err := parseBinding(Peer{}, &pb.HoldRequest{Detach: durationpb.New(r.GetDetach().AsDuration())})
	if err == nil {
		err = v.s.cfg.Keeper.Reattach(ctx, key, held.UID, b)
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.DetachResponse{}, nil
}

// isDetached reports whether a hold is bound to a time, so that the end of its stream does not end it.
func (s *Server) isDetached(key ownership.Key) bool {
	held, err := s.cfg.Keeper.Held(s.root, key)
	return err == nil && held.Binding.Detach > 0
}

// remainingDetachTime returns the time that a binding has left, or nil if it is not one to a time.
func (v *service) remainingDetachTime(b node.Binding) *durationpb.Duration {
	if b.Until == 0 {
		return nil
	}
	return remainingDuration(b.Until, v.s.cfg.Clock.Boot())
}
