package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Detach lets the hold outlive this process, for d and at most 24 hours. Other processes of the same
// user share the lease with Parent, or with its Job and a part of its Lineage, and release it by its Key.
// If nobody does, the hold ends unclean after d. The context of the Hold ends, and the Hold follows no
// event any more. After an error the hold ends, unless the sidecar had detached it already.
//
// If the sidecar does not respond, Detach retries until the hard deadline, or with Grace until the end of
// the grace. Errors: ErrUnreachable, *RefusedError, ctx's.
func (h *Hold) Detach(ctx context.Context, d time.Duration) error {
	return h.DetachToProcess(ctx, d, 0)
}

// DetachToProcess is Detach, and the hold also ends unclean when the process pid ends. That is one of the
// same user, or an ancestor of this one. 0 names none.
func (h *Hold) DetachToProcess(ctx context.Context, d time.Duration, pid int32) error {
	h.mu.Lock()
	h.released = true // the stream is not opened again, which would bind the hold to it
	r, deadline := &pb.DetachRequest{HoldKey: h.last.GetHoldKey(), Detach: durationpb.New(d), Pid: pid}, h.event.Deadline
	if h.request.GetGrace() {
		deadline = h.event.finalDeadline()
	}
	h.mu.Unlock()
	h.cancelContext(nil)
	h.markEnded()
	defer h.cancel()
	if err := h.c.detachHold(ctx, r, deadline); err != nil {
		return fmt.Errorf("detach %s: %w", h.scope, err)
	}
	return nil
}

// Extend lets the detached hold with this key last for d from now on, and at most 24 hours.
// Errors: ErrUnreachable, *RefusedError, ctx's.
func (c *Client) Extend(ctx context.Context, key string, d time.Duration) error {
	return c.detachHold(ctx, &pb.DetachRequest{HoldKey: key, Detach: durationpb.New(d)}, c.clock.Boot().Add(reconnectTimeout))
}

// detachHold retries until the deadline while the sidecar does not respond.
func (c *Client) detachHold(ctx context.Context, r *pb.DetachRequest, deadline boottime.Instant) error {
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	for {
		_, err := c.holds.Detach(ctx, r)
		switch code := status.Code(err); {
		case err == nil:
			return nil
		case code == codes.Unimplemented:
			return &RefusedError{Reason: string(ownership.UpgradeNeeded), Detail: "this sidecar is too old: it cannot detach a hold; upgrade the sidecar"}
		case code != codes.Unavailable || !c.clock.Boot().Before(deadline):
			return toCallError(ctx, err)
		}
		if clock.Wait(ctx, c.clock, pauses.NextBackOff()) != nil {
			return ctx.Err()
		}
	}
}
