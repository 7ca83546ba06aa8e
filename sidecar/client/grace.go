package client

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Grace asks for the session.grace of the sidecar. In an outage of the authority the hold is then suspended
// at its hard deadline, and not lost: it stays uncertain, and its context lasts until Event.GraceUntil. Writes
// through the sidecar, Begin, Work and Release wait until the authority has confirmed the hold, or it is lost.
// A detached hold keeps its grace.
//
// Only the sidecar stops the caller. What it does without the sidecar can overlap with the next holder.
// Name such work with Work or Supervise: the hold has no grace until that has ended.
//
// Without session.grace, the hold ends at its hard deadline.
func Grace() Option { return func(o *options) { o.request.Grace = true } }

// FollowWithGrace is Follow for a caller that accepts the grace of a hold that was acquired with Grace. Its
// events then have GraceUntil. Those of Follow have that only for paused work.
func (c *Client) FollowWithGrace(ctx context.Context, holdKey string, f func(Event)) error {
	return c.follow(ctx, &pb.WatchRequest{HoldKey: holdKey, Grace: true}, f)
}

// retryInGrace retries a call that the sidecar has not decided, for as long as the hold is uncertain
// within the grace that it has asked for. A restart of the sidecar ends the calls that wait there.
func (h *Hold) retryInGrace(ctx context.Context, call func() error) error {
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	for {
		err := call()
		if !isUndecided(err) || !h.isWaitingInGrace() {
			return err
		}
		if err := clock.Wait(ctx, h.c.clock, pauses.NextBackOff()); err != nil {
			return err
		}
	}
}

// refusedAsUncertain is the code with which the gate rejects a call under a hold that is not confirmed.
const refusedAsUncertain = "uncertain"

func isUndecided(err error) bool {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.Reason == refusedAsUncertain
	}
	return status.Code(err) == codes.Unavailable
}

func (h *Hold) isWaitingInGrace() bool {
	e := h.Current()
	hasGrace := h.request.GetGrace() && e.GraceUntil != 0
	return hasGrace && e.State == ownership.Uncertain && !h.hasEnded()
}

// nameWork is sendWork for a request that changes the work. After work that cancels the grace, it returns only
// when the context of the hold ends at the hard deadline again, also if the sidecar dies at once.
func (h *Hold) nameWork(ctx context.Context, r *pb.WorkRequest) error {
	if r.GetWork() != "" {
		r.Step = h.step
	}
	h.mu.Lock()
	h.latestWork, h.hasUnpausedWork = r, false
	h.mu.Unlock()
	if err := h.sendWork(ctx, r); err != nil {
		return err
	}
	cancelsGrace := r.GetWork() != "" && !r.GetPausable()
	if !cancelsGrace || !h.request.GetGrace() {
		return nil
	}
	return h.awaitEventWithoutGrace(ctx, r)
}

// awaitEventWithoutGrace waits for the sidecar's event. The latest one may be from before the confirmation that
// r has waited for, so the hold would end at once if the client dropped the grace by itself.
func (h *Hold) awaitEventWithoutGrace(ctx context.Context, r *pb.WorkRequest) error {
	for next := h.dropGraceOrSubscribe(r); next != nil; next = h.dropGraceOrSubscribe(r) {
		select {
		case <-next:
		case <-ctx.Done():
			return h.wrapWorkError(ctx.Err())
		case <-h.done:
			<-h.ctx.Done()
			return h.wrapWorkError(context.Cause(h.ctx))
		}
	}
	if e := h.Current(); e.State == ownership.Lost {
		return h.wrapWorkError(h.newLostError(e))
	}
	return nil
}

// dropGraceOrSubscribe returns a channel that the next event closes, or nil if r has nothing to wait for.
func (h *Hold) dropGraceOrSubscribe(r *pb.WorkRequest) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.latestWork != r {
		return nil
	}
	if h.event.GraceUntil == 0 {
		h.hasUnpausedWork = true
		return nil
	}
	if h.nextEvent == nil {
		h.nextEvent = make(chan struct{})
	}
	return h.nextEvent
}
