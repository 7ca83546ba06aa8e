package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// KeepFor keeps the scopes for the next request of the Lineage, on any machine, for at most d. It takes
// effect when the hold is released with Succeeded. If a scope cannot be kept, it is released all the
// same, and Release returns a *RefusedError with the reason not-kept. With NoWait, Release cannot tell.
func KeepFor(d time.Duration) Option {
	return func(o *options) {
		if d != 0 {
			o.request.KeepFor = durationpb.New(d)
		}
	}
}

// IfKept makes the authority refuse the request, with the reason not-kept, unless each of its scopes
// is still kept for the Lineage. Nobody else has then held them since the hold that has kept them.
func IfKept() Option { return func(o *options) { o.request.IfKept = true } }

// KeptUntil returns when the first keep ends that Release has made. It is zero if there is none.
func (h *Hold) KeptUntil() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.kept
}

// GiveBack ends the keep of a pipeline that will not go on, and those of its parts. It reports
// whether there was one. A retry does no harm. Errors: *RefusedError, ErrUnreachable, ctx's.
func (c *Client) GiveBack(ctx context.Context, s scope.Scope, lineage string) (bool, error) {
	m, err := c.holds.GiveBack(ctx, &pb.GiveBackRequest{Scope: s.String(), Lineage: lineage})
	if status.Code(err) == codes.Unimplemented {
		err = &ability.OutdatedError{Side: ability.Sidecar, Unknown: "how to give a scope back (" + string(ability.Keeps) + ")"}
	}
	if err != nil {
		return false, toCallError(ctx, err)
	}
	return m.GetGivenBack(), nil
}

// checkSidecarSupportsKeep refuses a request for a keep that the sidecar would ignore. Other
// requests cost no call.
func (c *Client) checkSidecarSupportsKeep(ctx context.Context, r *pb.HoldRequest) error {
	if r.GetKeepFor() == nil && !r.GetIfKept() {
		return nil
	}
	st, err := c.api.Status(ctx, &pb.StatusRequest{})
	if err == nil {
		err = ability.Send(ability.Sidecar, st.GetAbilities(), ability.Needed(), r)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), toClientError(err))
	}
	return nil
}

// recordKeepResult reads from the last event of a release whether each scope is kept.
func (h *Hold) recordKeepResult(r *pb.LocalReleaseRequest, last *pb.HoldEvent) error {
	if h.request.GetKeepFor() == nil || !r.GetSucceeded() || r.GetNoWait() || r.GetHandOnTo() != "" {
		return nil
	}
	var first time.Time
	for _, m := range append([]*pb.HoldEvent{last}, last.GetMore()...) {
		if m.GetReason() != string(ownership.Kept) {
			return &RefusedError{
				Reason: string(ownership.NotKept), Scope: m.GetScope(),
				Detail: fmt.Sprintf("%s is not kept: %s", m.GetScope(), cmp.Or(m.GetDetail(), m.GetReason())),
			}
		}
		if until := m.GetHolder().GetUntil().AsTime(); first.IsZero() || until.Before(first) {
			first = until
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kept = first
	return nil
}
