package localapi

import (
	"context"
	"fmt"
	"unicode/utf8"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Work implements pb.HoldServiceServer. The binding of the hold carries the work, also over a
// restart of the sidecar.
func (v *service) Work(ctx context.Context, r *pb.WorkRequest) (*pb.WorkResponse, error) {
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(err)
	}
	if held.Binding.Detach > 0 {
		return nil, toStatus(&inputError{"hold_key", "", "must be of a hold that ends with its caller; this one is bound to a time"})
	}
	if text := r.GetWork(); len(text) > lease.MaxName || !utf8.ValidString(text) {
		return nil, toStatus(&inputError{"work", text, fmt.Sprintf("must be a text of at most %d bytes", lease.MaxName)})
	}
	b := held.Binding
	b.Work = r.GetWork()
	if b.Stream {
		peer, err := peerFromContext(ctx)
		if err != nil {
			return nil, toStatus(err)
		}
		b = newStreamBinding(peer, b.Work)
	}
	if err := v.s.cfg.Keeper.Reattach(ctx, key, held.UID, b); err != nil {
		return nil, toStatus(err)
	}
	return &pb.WorkResponse{}, nil
}

// newStreamBinding returns the binding to a stream. Work names its caller, which may be paused while the
// sidecar restarts.
func newStreamBinding(peer Peer, work string) node.Binding {
	b := node.Binding{Stream: true, Work: work}
	if work != "" && peer.StartTime != 0 {
		b.PID, b.StartTime = peer.PID, peer.StartTime
	}
	return b
}
