package client

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Release releases the scope. No new effect starts, and Release blocks until the current
// ones have an outcome. It returns the number of effects with an unknown outcome. If the
// sidecar does not respond, Release retries until the hard deadline, when the lease expires
// anyway. With Succeeded and an Ordinal, nil means that the success is stored. Errors:
// ErrUnreachable, *RefusedError, ctx's, and with such a success *LostError.
//
// With a ctx that has ended, the hold ends uncleanly. To release after a signal, pass context.WithoutCancel(ctx).
//
// With Grace, Release retries until the end of the grace. It waits until a suspended hold is confirmed, and
// returns a *LostError for a hold that was lost. If ctx ends during that wait, the hold is lost.
func (h *Hold) Release(ctx context.Context, how ...Ending) (unknown int, err error) {
	ctx, span := tracing.Of(ctx).Call(tracing.Continue(ctx, h.trace), tracing.Release)
	unknown, err = h.release(ctx, how)
	span.End(func() tracing.Facts { return h.releaseSpanFacts(err) })
	return unknown, err
}

func (h *Hold) release(ctx context.Context, how []Ending) (unknown int, err error) {
	h.flushRelay(ctx)
	h.mu.Lock()
	repeat := h.released
	h.released, h.followsRelease = true, h.request.GetGrace()
	r, before := &pb.LocalReleaseRequest{HoldKey: h.last.GetHoldKey()}, h.event
	h.mu.Unlock()
	for _, say := range how {
		say(r)
	}
	h.cancelContext(nil)
	defer h.cancel()
	if !h.request.GetGrace() {
		h.markEnded()
		return h.sendRelease(ctx, r, repeat, before.Deadline)
	}
	defer h.markEnded() // until then a restarted sidecar gets the stream, or it would take the caller for dead
	unknown, err = h.sendRelease(ctx, r, repeat, before.finalDeadline())
	if lost := h.lostBefore.Load(); lost != nil {
		return unknown, cmp.Or(h.checkOrdinalRecorded(r), fmt.Errorf("release %s: %w", h.scope, lost))
	}
	return unknown, err
}

// sendRelease retries until the deadline while the sidecar does not respond. repeat says that an earlier
// attempt may have ended the hold.
func (h *Hold) sendRelease(ctx context.Context, r *pb.LocalReleaseRequest, repeat bool, deadline boottime.Instant) (unknown int, err error) {
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	for ; ; repeat = true {
		m, err := h.c.api.Release(ctx, r)
		if err == nil {
			h.recordReleasing()
			unknown, err = h.readReleaseResult(m)
			return unknown, cmp.Or(err, h.recordKeepResult(r, m), h.checkOrdinalRecorded(r))
		}
		if status.Code(err) == codes.NotFound && !repeat { // no earlier attempt has ended it
			h.lostBefore.Store(h.newLostError(h.unknownHoldEvent()))
		}
		if status.Code(err) != codes.Unavailable || !h.c.clock.Boot().Before(deadline) {
			return 0, fmt.Errorf("release %s: %w", h.scope, toCallError(ctx, err))
		}
		if clock.Wait(ctx, h.c.clock, pauses.NextBackOff()) != nil {
			return 0, fmt.Errorf("release %s: %w", h.scope, ctx.Err())
		}
	}
}

// recordReleasing keeps Current from showing a released hold as owned. The sidecar does not echo a release
// to its caller, and the final event may come after the response.
func (h *Hold) recordReleasing() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.event.State == ownership.Owned {
		h.event.State, h.event.Reason = ownership.Releasing, ownership.ReleasedByCaller
	}
}

// checkOrdinalRecorded fails for the success of an ordinal under a hold that was lost before its release.
func (h *Hold) checkOrdinalRecorded(r *pb.LocalReleaseRequest) error {
	lost := h.lostBefore.Load()
	if lost == nil || !r.GetSucceeded() || h.request.GetOrdinal() == 0 {
		return nil
	}
	return fmt.Errorf("ordinal %d may not be recorded: %w", h.request.GetOrdinal(), lost)
}

// unknownHoldEvent returns the loss of a hold that the sidecar no longer knows, with its reason if that
// has been read.
func (h *Hold) unknownHoldEvent() Event {
	if e := h.Current(); e.State == ownership.Lost {
		return e
	}
	return Event{Scope: h.scope, Reason: "lost", Detail: "the sidecar had ended the hold before its release"}
}

// readReleaseResult reads the last event of a release.
func (h *Hold) readReleaseResult(m *pb.HoldEvent) (unknown int, err error) {
	for _, part := range append([]*pb.HoldEvent{m}, m.GetMore()...) {
		unknown += int(part.GetUnknownEffects())
		h.recordBlock(part)
		if part.GetState() == string(ownership.Lost) {
			h.lostBefore.CompareAndSwap(nil, h.newLostError(h.c.eventFromProto(part)))
		}
	}
	if m.GetReason() == string(ownership.NoSuccessor) {
		return unknown, &RefusedError{Reason: m.GetReason(), Detail: m.GetDetail()}
	}
	return unknown, nil
}
