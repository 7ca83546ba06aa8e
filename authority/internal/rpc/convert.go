package rpc

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/wire"
)

// ToWaiting converts a waiter and its queue position.
func ToWaiting(p coordinator.Place, now time.Time) *pb.Waiting {
	w := p.Waiter
	out := &pb.Waiting{
		Request: w.ID, State: string(w.State), Reason: string(w.Reason), Detail: w.Detail, Parked: w.Parked, ParkedReason: string(w.ParkedFor), Mode: string(w.Mode),
		Priority: int32(w.Priority), Since: wire.ToTime(w.EnqueuedAt), Holder: wire.ToHolder(w.Holder), Node: w.Node, Lineage: w.Lineage,
		WaitRemaining: durationpb.New(max(w.WaitUntil.Sub(now), 0)), Position: int32(p.Position),
		HeldBy: wire.ToSummary(p.HeldBy), Scopes: operator.ScopesOf(p), Origin: wire.ToOrigin(w.Origin), Site: w.Site, Any: w.Selectors(),
	}
	if p.Usual > 0 {
		out.UsualDuration = durationpb.New(p.Usual)
	}
	for _, a := range p.Ahead {
		out.Ahead = append(out.Ahead, &pb.Ahead{
			Request: a.Waiter.ID, Holder: wire.ToHolder(a.Waiter.Holder), Scope: a.Scope.String(),
			Since: wire.ToTime(a.Waiter.EnqueuedAt), Priority: int32(a.Waiter.Priority), Why: a.Why, Origin: wire.ToOrigin(a.Waiter.Origin),
		})
	}
	return out
}

// ToEvidence converts what the former holders of a scope left unsettled.
func ToEvidence(l coordinator.Left, now time.Time) *pb.Evidence {
	out := &pb.Evidence{Scope: wire.ToClosed(l.Record), Complete: l.Complete(), SilentNodes: l.Silent, MayCheck: l.MayCheck}
	out.Scope.ReopenDenied = l.ReopenDenied
	out.Scope.Checklist = wire.ToChecklist(l.Checklist)
	out.Scope.ReopensIn = wire.ToDuration(l.ReopensIn)
	if l.Holder != nil {
		out.Holder = wire.ToLease(*l.Holder, now)
	}
	for _, u := range l.Unsettled {
		out.Unsettled = append(out.Unsettled, wire.ToLease(u, now))
	}
	out.Effects = wire.ToReportedEffects(l.Effects)
	out.Finished = wire.ToReportedEffects(l.Finished)
	return out
}
