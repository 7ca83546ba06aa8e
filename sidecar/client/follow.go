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
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Pauses between attempts to find the sidecar again.
const (
	firstPause   = 20 * time.Millisecond
	longestPause = 200 * time.Millisecond
)

// absence is how long a waiting request looks for the next sidecar.
const absence = 30 * time.Second

// events is a stream of a hold's events.
type events = grpc.ServerStreamingClient[pb.HoldEvent]

// follow reads events until the hold has ended. When the sidecar stops, follow connects to
// the next one, until the hard deadline. A restart of the sidecar therefore ends neither the
// work (DESIGN 6.9) nor the wait for a scope.
func (h *Hold) follow(life context.Context, stream events, onEvent func(Event)) {
	defer close(h.ended)
	defer h.settle()
	guard := newGuard(h)
	defer guard.stop()
	tell := func(e Event) {
		guard.arm(e.Deadline)
		if onEvent != nil {
			onEvent(e)
		}
	}
	for {
		err := h.read(life, stream, tell)
		if !h.shouldReopen() {
			h.fail(err)
			return
		}
		tell(h.doubt())
		if stream = h.attach(life, tell); stream == nil {
			return
		}
	}
}

// read delivers what a stream says until it ends.
func (h *Hold) read(life context.Context, stream events, tell func(Event)) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		h.deliver(m, tell)
		h.claim(life, m)
	}
}

// claim answers a grant, which shows the sidecar that this process does not stand still. If that
// fails, the next event says what became of the grant.
func (h *Hold) claim(life context.Context, m *pb.HoldEvent) {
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

func (h *Hold) deliver(m *pb.HoldEvent, tell func(Event)) {
	e := h.take(m)
	tell(e)
	h.warn(e)
	switch {
	case m.GetFinal():
		h.end(e.Reason, e.Detail, e.Successor)
	case e.State == ownership.Owned:
		h.settle()
	}
}

// shouldReopen reports whether the client should reopen the event stream of the hold.
func (h *Hold) shouldReopen() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return (h.owned || h.event.State == ownership.Waiting) && !h.released && !h.gone()
}

// gone reports whether no scope is held any more.
func (h *Hold) gone() bool {
	select {
	case <-h.over:
		return true
	default:
		return false
	}
}

// doubt returns the event for a sidecar that does not answer.
func (h *Hold) doubt() Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.event.Reason, h.event.Detail, h.event.Place = ownership.AuthorityUnreachable, "the sidecar does not answer", ownership.Place{}
	if h.owned {
		h.event.State = ownership.Uncertain
	}
	return h.event
}

// again is the request for the next sidecar: for what is owned, or for what was
// waited for, with the patience that is left.
func (h *Hold) again() (r *pb.HoldRequest, waits bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.owned {
		return &pb.HoldRequest{HoldKey: h.last.GetHoldKey()}, false
	}
	r = proto.CloneOf(h.request)
	wait := r.GetWait().AsDuration()
	waited := min(h.c.clock.Boot().Sub(h.askedAt), wait)
	r.Wait, r.Waited = durationpb.New(max(wait-waited, time.Millisecond)), durationpb.New(r.GetWaited().AsDuration()+waited)
	return r, true
}

// attach finds the sidecar again. Without a stream the hold has ended.
func (h *Hold) attach(life context.Context, tell func(Event)) events {
	since := h.c.clock.Boot()
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		request, waits := h.again()
		stream, err := h.c.api.Hold(life, request)
		if err == nil {
			var m *pb.HoldEvent
			if m, err = stream.Recv(); err == nil {
				h.deliver(m, tell)
				h.claim(life, m)
				return stream
			}
		}
		if waits && (status.Code(err) != codes.Unavailable || h.c.clock.Boot().Sub(since) > absence) {
			h.fail(err)
			return nil
		}
		if h.c.conn.Closed() {
			h.end(ownership.CallerGone, "the client was closed", nil)
			return nil
		}
		if status.Code(err) == codes.NotFound {
			h.end(ownership.Restarted, "the sidecar does not know the hold any more", nil)
			return nil
		}
		timer := h.c.clock.NewTimer(pause)
		select {
		case <-timer.C():
		case <-h.over:
			timer.Stop()
			return nil
		}
	}
}

// fail ends the hold with its stream, unless an event did already.
func (h *Hold) fail(err error) {
	if h.gone() {
		return
	}
	h.mu.Lock()
	if h.err == nil && !errors.Is(err, io.EOF) {
		h.err = translate(err)
	}
	h.mu.Unlock()
	h.end(ownership.AuthorityUnreachable, "the sidecar ended the connection", nil)
}
