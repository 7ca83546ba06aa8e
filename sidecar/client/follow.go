package client

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/nextprocess"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Pauses between attempts to find the sidecar again.
const (
	firstPause = 20 * time.Millisecond
	maxPause   = 200 * time.Millisecond
)

// reconnectTimeout is how long a waiting request tries to reach the next sidecar.
const reconnectTimeout = 30 * time.Second

// eventStream is a stream of a hold's events.
type eventStream = grpc.ServerStreamingClient[pb.HoldEvent]

// followEvents reads events until the hold has ended. When the sidecar stops, follow connects to
// the next one, until the hard deadline or the end of the grace. A restart of the sidecar therefore ends
// neither the work (DESIGN 6.9) nor the wait for a scope.
func (h *Hold) followEvents(life context.Context, stream eventStream, onEvent func(Event)) {
	defer close(h.followerDone)
	defer h.unblockAcquire()
	defer h.stopKeepAlive()
	guard := newDeadlineGuard(h)
	defer guard.stop()
	notify := func(e Event) {
		guard.setDeadline(e.finalDeadline())
		if onEvent != nil {
			onEvent(e)
		}
	}
	for {
		err := h.readStream(life, stream, notify)
		if !h.shouldReopen() {
			h.endWithStreamError(err)
			return
		}
		notify(h.markSidecarUnreachable())
		stream = h.reconnect(life, notify)
		if stream == nil {
			return
		}
	}
}

// readStream delivers what a stream says until it ends.
func (h *Hold) readStream(life context.Context, stream eventStream, notify func(Event)) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		h.handleEvent(m, notify)
		h.claimGrant(life, m)
	}
}

// claimGrant responds to a grant, which shows the sidecar that this process is not paused. If that
// fails, the next event says what became of the grant.
func (h *Hold) claimGrant(life context.Context, m *pb.HoldEvent) {
	granted := ""
	for _, part := range append([]*pb.HoldEvent{m}, m.GetMore()...) { // the first one may share what its operation holds
		if part.GetState() == string(ownership.Acquiring) {
			granted += part.GetLease()
		}
	}
	if granted != "" && granted != h.claimed {
		h.claimed = granted
		_, _ = h.c.holds.Claim(life, &pb.LocalClaimRequest{HoldKey: m.GetHoldKey()})
	}
}

func (h *Hold) handleEvent(m *pb.HoldEvent, notify func(Event)) {
	e := h.recordEvent(m)
	h.startKeepAlive(m)
	notify(e)
	h.cancelIfLostOrSuperseded(e)
	switch {
	case m.GetFinal():
		h.endHold(e.Reason, e.Detail, e.Successor)
	case e.State == ownership.Owned:
		h.unblockAcquire()
	}
}

// shouldReopen reports whether the client should reopen the event stream of the hold.
func (h *Hold) shouldReopen() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	hasLeft := h.released && !h.followsRelease
	if hasLeft || h.hasEnded() {
		return false
	}
	isWaiting := h.event.State == ownership.Waiting || h.queuedAs != "" // its turn may just have come
	return h.owned || isWaiting
}

// hasEnded reports whether no scope is held any more.
func (h *Hold) hasEnded() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// markSidecarUnreachable returns the event for a sidecar that does not respond.
func (h *Hold) markSidecarUnreachable() Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.event.Reason = ownership.AuthorityUnreachable
	h.event.Detail = "the sidecar does not respond"
	h.event.Place = ownership.Place{}
	if h.owned {
		h.event.State = ownership.Uncertain
	}
	return h.event
}

// buildReconnectRequest returns the request for the next sidecar: for what is owned, or for what
// was waited for, with the remaining wait.
func (h *Hold) buildReconnectRequest() (r *pb.HoldRequest, waits bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.owned {
		return &pb.HoldRequest{HoldKey: h.last.GetHoldKey(), Client: h.request.GetClient()}, false
	}
	elapsed := h.c.clock.Boot().Sub(h.startedAt)
	if h.last.GetCause() == nextprocess.Cause { // no sidecar has taken it, so its wait has not begun
		h.heldBackFor = elapsed
	}
	r = proto.CloneOf(h.request)
	if wait := r.GetWait().AsDuration(); wait > 0 {
		used := elapsed - h.heldBackFor
		r.Wait = durationpb.New(max(wait-used, time.Millisecond))
	}
	addWaited(r, elapsed)
	r.FormerRequest = h.queuedAs
	return r, true
}

// addWaited lets a request that is sent again keep its time of arrival.
func addWaited(r *pb.HoldRequest, d time.Duration) {
	r.Waited = durationpb.New(min(r.GetWaited().AsDuration()+d, lease.MaxWait))
}

// reconnect opens a new event stream. It returns nil if the hold has ended.
func (h *Hold) reconnect(life context.Context, notify func(Event)) eventStream {
	since := h.c.clock.Boot()
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	for {
		request, waits := h.buildReconnectRequest()
		stream, err := h.c.api.Hold(life, request)
		if err == nil {
			var m *pb.HoldEvent
			if m, err = stream.Recv(); err == nil {
				h.listenInContainer(life, m) // the listeners have ended with the last sidecar
				h.handleEvent(m, notify)
				h.claimGrant(life, m)
				return stream
			}
		}
		if waits && (status.Code(err) != codes.Unavailable || h.c.clock.Boot().Sub(since) > reconnectTimeout) {
			h.endWithStreamError(err)
			return nil
		}
		if h.c.conn.Closed() {
			h.endHold(ownership.CallerGone, "the client was closed", nil)
			return nil
		}
		if status.Code(err) == codes.NotFound {
			h.endHold(ownership.Restarted, "the sidecar does not know the hold any more", nil)
			return nil
		}
		timer := h.c.clock.NewTimer(pauses.NextBackOff())
		select {
		case <-timer.C():
		case <-h.done:
			timer.Stop()
			return nil
		}
	}
}

// endWithStreamError ends the hold with its stream, unless an event did already.
func (h *Hold) endWithStreamError(err error) {
	if h.hasEnded() {
		return
	}
	h.mu.Lock()
	if h.err == nil && !errors.Is(err, io.EOF) {
		h.err = toClientError(err)
	}
	h.mu.Unlock()
	h.endHold(ownership.AuthorityUnreachable, "the sidecar ended the connection", nil)
}
