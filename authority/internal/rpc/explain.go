package rpc

import (
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// ToExplainResponse converts what has become of a request. now is the time of the store.
func ToExplainResponse(x operator.Request, now time.Time) *pb.ExplainResponse {
	out := &pb.ExplainResponse{
		State:     string(x.State),
		Job:       toJob(x.Job),
		Scope:     x.Scope.String(),
		At:        wire.ToTime(x.At),
		Reason:    string(x.Reason),
		Detail:    x.Detail,
		Queued:    int32(x.Queued),
		Position:  int32(x.Position),
		WaitUntil: wire.ToTime(x.WaitUntil),
		Forecast:  x.Forecast.Describe(),
	}
	for _, sc := range x.Scopes {
		out.Scopes = append(out.Scopes, sc.String())
	}
	for range x.Hidden {
		out.Scopes = append(out.Scopes, operator.HiddenScope)
	}
	if x.Pictured {
		out.Picture = toPicture(x.Picture)
	}
	for _, l := range x.Leases {
		out.Leases = append(out.Leases, wire.ToLease(l, now))
	}
	return out
}

func toJob(j refusal.Job) *pb.Job {
	return &pb.Job{
		Request:  j.Request,
		Lease:    j.Lease,
		Holder:   wire.ToHolder(j.Holder),
		Origin:   wire.ToOrigin(j.Origin),
		Node:     j.Node,
		Priority: int32(j.Priority),
		Since:    wire.ToTime(j.Since),
		Shared:   j.Shared,
	}
}

func toPicture(p refusal.Picture) *pb.Picture {
	out := &pb.Picture{More: int32(p.More)}
	for _, b := range p.Blockers {
		m := &pb.Blocker{Relation: string(b.Relation)}
		if b.Relation != refusal.Hidden {
			m.Scope = b.Scope.String()
			m.Job = toJob(b.Job)
			m.Cycle = b.Cycle
			m.WaitsFor = toPicture(b.WaitsFor)
		}
		out.Blockers = append(out.Blockers, m)
	}
	return out
}
