package localapi

import (
	"context"
	"fmt"
	"unicode/utf8"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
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
	if period := r.GetPausedFor(); period != 0 {
		v.s.cfg.Keeper.ReportPaused(key, boottime.Instant(period))
		return &pb.WorkResponse{}, nil
	}
	if held.Binding.Detach > 0 {
		return nil, toStatus(&inputError{"hold_key", "", "must be of a hold that ends with its caller; this one is bound to a time"})
	}
	if text := r.GetWork(); len(text) > lease.MaxName || !utf8.ValidString(text) {
		return nil, toStatus(&inputError{"work", text, fmt.Sprintf("must be a text of at most %d bytes", lease.MaxName)})
	}
	if r.GetWork() != "" {
		if held, err = v.s.awaitVerdictBeforeWork(ctx, held); err != nil {
			return nil, toStatus(err)
		}
	}
	b := held.Binding
	peer, err := peerFromContext(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	if b.Work = r.GetWork(); b.Stream {
		b = newStreamBinding(peer, b)
	}
	switch supervised := r.GetSupervised() && b.Work != ""; {
	case supervised && b.PID != peer.PID && !b.Stream:
		return nil, toStatus(&inputError{"supervised", "true", "must come from the process that the hold is bound to"})
	case !supervised:
		b.Supervised, b.Spared = false, ""
	case !b.Supervised: // a late retry must not spare the command
		b = withSupervision(b)
	}
	b.Ancestors = ""
	if b.Pausable = b.Supervised && r.GetPausable(); b.Pausable {
		b.Ancestors = formatAncestors(ancestryFromContext(ctx))
	}
	if err := v.s.cfg.Keeper.Reattach(ctx, key, held.UID, b); err != nil {
		return nil, toStatus(err)
	}
	return &pb.WorkResponse{}, nil
}

// newStreamBinding returns the binding to a stream. Work names its caller, which may be paused while the
// sidecar restarts.
func newStreamBinding(peer Peer, before node.Binding) node.Binding {
	b := node.Binding{Stream: true, Work: before.Work}
	if b.Work != "" && peer.StartTime != 0 {
		b.PID, b.StartTime = peer.PID, peer.StartTime
	}
	if b.PID == before.PID && b.StartTime == before.StartTime { // another process has other children
		b.Supervised, b.Spared = before.Supervised, before.Spared
		b.Pausable, b.Ancestors = before.Pausable, before.Ancestors
	}
	return b
}
