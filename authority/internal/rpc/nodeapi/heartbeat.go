package nodeapi

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// startHeartbeat does not block. It calls done with the response, or with nil if the stream ends. Only a
// heartbeat with effects needs a goroutine.
func (s *stream) startHeartbeat(ctx context.Context, h *pb.Heartbeat, done func(*pb.DownFrame)) {
	if err := s.checkOwnSession(h.GetSession(), h.GetNonce()); err != nil {
		done(&pb.DownFrame{Body: toFault(err)})
		return
	}
	if err := s.service.Coordinator.Expired(s.caller()); err != nil {
		s.cancel(err)
		done(nil)
		return
	}
	awaitEffects := s.startStoringEffects(ctx, h.GetEffects())
	beat := lease.Beat{Session: h.GetSession(), Nonce: h.GetNonce(), Applied: wire.FromVersion(h.GetApplied()), AcceptsProvisional: h.GetAcceptsProvisional()}
	s.service.Coordinator.SendHeartbeat(ctx, s.caller(), beat, s.joinGeneration, func(a lease.Answer, anew bool, err error) {
		switch {
		case err != nil:
			done(&pb.DownFrame{Body: toFault(err)})
		case anew:
			s.cancel(errRegisterAgain)
			done(nil)
		case awaitEffects == nil:
			done(s.finishHeartbeat(ctx, h, a, false))
		default:
			go func(a lease.Answer) { done(s.finishHeartbeat(ctx, h, a, awaitEffects())) }(a)
		}
	})
}

// finishHeartbeat forwards the health report of a renewed session, and returns the response.
func (s *stream) finishHeartbeat(ctx context.Context, h *pb.Heartbeat, a lease.Answer, effectsStored bool) *pb.DownFrame {
	if a.Code == lease.Renewed {
		s.forwardHealthReport(ctx, h.GetHealth())
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Heartbeat{Heartbeat: &pb.HeartbeatAnswer{
		Code: string(a.Code), Reason: string(a.Reason), Detail: a.Detail,
		Version: wire.ToVersion(a.Version), Remaining: durationpb.New(a.Remaining), EffectsTaken: effectsStored && a.Code != lease.Provisional,
		StoreTime: wire.ToTime(s.service.Coordinator.StoreNow()),
	}}}
}
