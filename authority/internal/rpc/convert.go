package rpc

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// ToWaiting converts a waiter and its queue position.
func ToWaiting(p coordinator.QueuedRequest, now time.Time) *pb.Waiting {
	w := p.Waiter
	out := &pb.Waiting{
		Request:       w.ID,
		State:         string(w.State),
		Reason:        string(w.Reason),
		Detail:        w.Detail,
		Parked:        w.Parked,
		ParkedReason:  string(w.ParkedFor),
		Mode:          string(w.Mode),
		Priority:      int32(w.Priority),
		Since:         wire.ToTime(w.EnqueuedAt),
		Holder:        wire.ToHolder(w.Holder),
		Node:          w.Node,
		Lineage:       w.Lineage,
		WaitRemaining: durationpb.New(max(w.WaitUntil.Sub(now), 0)),
		Position:      int32(p.Position),
		HeldBy:        wire.ToSummary(p.HeldBy),
		Scopes:        operator.ScopesOf(p),
		Origin:        wire.ToOrigin(w.Origin),
		Site:          w.Site,
		Any:           w.Selectors(),
		Shared:        w.Options.Shared,
	}
	if p.Usual > 0 {
		out.UsualDuration = durationpb.New(p.Usual)
	}
	for _, a := range p.Ahead {
		out.Ahead = append(out.Ahead, &pb.Ahead{
			Request:  a.Waiter.ID,
			Holder:   wire.ToHolder(a.Waiter.Holder),
			Scope:    a.Scope.String(),
			Since:    wire.ToTime(a.Waiter.EnqueuedAt),
			Priority: int32(a.Waiter.Priority),
			Why:      a.Why,
			Origin:   wire.ToOrigin(a.Waiter.Origin),
		})
	}
	return out
}

// ToEvidence converts what the former holders of a scope left unsettled. closure is nil for an open scope.
func ToEvidence(l coordinator.Left, closure *operator.Closure, now time.Time) *pb.Evidence {
	out := &pb.Evidence{Scope: wire.ToClosed(l.Record), Complete: l.Complete(), SilentNodes: l.Silent, MayCheck: l.MayCheck}
	out.Scope.ReopenDenied = l.ReopenDenied
	if closure != nil {
		out.Scope = ToClosedState(*closure, !l.ReopenDenied, now)
	}
	if l.Holder != nil {
		out.Holder = wire.ToLease(*l.Holder, now)
	}
	out.HolderCount = int32(l.HolderCount)
	for _, h := range l.Holders {
		out.Holders = append(out.Holders, wire.ToLease(h, now))
	}
	for _, u := range l.Unsettled {
		out.Unsettled = append(out.Unsettled, wire.ToLease(u, now))
	}
	out.Effects = wire.ToReportedEffects(l.Effects)
	out.Finished = wire.ToReportedEffects(l.Finished)
	out.PolicyValues = ToPolicyValues(l.PolicyValues)
	return out
}

// ToPolicyValues converts the keys of a policy. It names a rule only by its path, because its pattern and its
// reason may be about other tenants.
func ToPolicyValues(values []policy.Value) (out []*pb.PolicyValue) {
	for _, v := range values {
		out = append(out, &pb.PolicyValue{Key: v.Key, Value: v.Text, Source: v.From})
	}
	return out
}

// ToClosedState converts a closed scope with its verdict. It leaves out the numbers of requests, which a node may not see.
func ToClosedState(c operator.Closure, mayReopen bool, now time.Time) *pb.ClosedState {
	out := wire.ToClosed(c.Record)
	out.Checklist = wire.ToChecklist(new(c.Checklist()))
	out.ReopensIn = wire.ToDuration(c.ReopensIn)
	out.ReopenDenied = !mayReopen
	out.Closure = toClosure(c, now)
	advice := operator.Advise(c, mayReopen)
	out.Closure.Verdict = &pb.Verdict{
		Step:    string(c.Verdict.Step),
		Actor:   string(c.Verdict.Actor),
		Status:  advice.Status,
		Task:    advice.Task,
		Command: advice.Command,
		Notes:   advice.Notes,
	}
	return out
}

func toClosure(c operator.Closure, now time.Time) *pb.Closure {
	out := &pb.Closure{
		Cause:           string(c.Cause),
		Since:           wire.ToTime(c.Since),
		UnreportedNodes: c.Unreported(),
		SilentNodes:     c.Silent,
		Clean:           c.Clean(),
		ResetFailed:     c.HasOnlyFailedResets(),
	}
	if c.Cause == operator.CauseResetting { // programs of released versions know only the other cause
		out.Cause, out.Resetting = string(operator.CauseReset), true
	}
	if c.Last.ID != "" {
		out.Last = wire.ToLease(c.Last, now)
	}
	if c.Present.ID != "" {
		out.Present = wire.ToLease(c.Present, now)
	}
	for _, e := range c.Calls {
		out.Calls = append(out.Calls, wire.ToEffect(e.Effect, e.Node))
	}
	return out
}

// ToLastWork converts what is live in a scope. Each result may be nil.
func ToLastWork(w operator.LastWork, now time.Time) (lastSuccess, ranSince *pb.Lease) {
	if w.LastSuccess != nil {
		lastSuccess = wire.ToLease(*w.LastSuccess, now)
	}
	if w.RanSince != nil {
		ranSince = wire.ToLease(*w.RanSince, now)
	}
	return lastSuccess, ranSince
}
