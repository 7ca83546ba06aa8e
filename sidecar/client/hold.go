package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Hold is the ownership of one scope, or of several scopes that were acquired together.
// The loss of one scope ends the context of the hold. The embedded Part is the first
// scope, with its Token, BaseURLs and HTTPClient. Of returns the others.
type Hold struct {
	Part
	c             *Client
	request       *pb.HoldRequest
	startedAt     boottime.Instant
	cancel        context.CancelFunc
	ctx           context.Context
	cancelContext context.CancelCauseFunc
	ready         chan struct{} // owned, or refused
	done          chan struct{} // lost or released: nothing of it is ours any more
	followerDone  chan struct{} // no further event
	trace         string        // the traceparent of its acquisition, or ""
	claimed       string        // the last leases that were claimed; only followEvents uses it

	mu        sync.Mutex
	last      *pb.HoldEvent
	event     Event
	owned     bool
	released  bool
	kept      time.Time // the end of the keep that its release has made
	blocks    []string  // see Blocks
	err       error
	listenErr error // why the sidecar does not listen in the container of this process
	readyOnce sync.Once
	doneOnce  sync.Once

	// With Grace, also under mu:
	followsRelease  bool            // the stream is reopened while Release waits
	latestWork      *pb.WorkRequest // of the last call that has changed the work
	hasUnpausedWork bool            // so a grace in an event is from before that call
	nextEvent       chan struct{}   // closed by the next event; nil: nobody waits

	lostBefore atomic.Pointer[LostError] // from the response to Release
}

func newHold(c *Client, s scope.Scope, r *pb.HoldRequest, cancel context.CancelFunc) *Hold {
	ctx, lose := context.WithCancelCause(context.Background())
	h := &Hold{
		c: c, request: r, startedAt: c.clock.Boot(), cancel: cancel, ctx: ctx, cancelContext: lose, ready: make(chan struct{}), done: make(chan struct{}), followerDone: make(chan struct{}),
	}
	h.Part = Part{hold: h, scope: s}
	return h
}

// Current returns the latest event.
func (h *Hold) Current() Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.event
}

// Context returns a context that ends with the hold. Its cause is a *LostError, or a
// *SupersededError while the scope is still owned but has to be released. After Release it
// has no such cause.
func (h *Hold) Context() context.Context { return h.ctx }

func (h *Hold) recordEvent(m *pb.HoldEvent) Event {
	e := h.c.eventFromProto(m)
	first := e.Scope
	for _, other := range m.GetMore() {
		e = e.mergeWorst(h.c.eventFromProto(other))
	}
	if e.Scope.IsZero() {
		e.Scope = h.scope
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.request.GetAny()) > 0 && !h.owned { // it stays as it is once Acquire can return
		h.scope = first
	}
	if h.hasUnpausedWork {
		e.GraceUntil, e.uncertainSince = 0, 0
	}
	if h.nextEvent != nil {
		close(h.nextEvent)
		h.nextEvent = nil
	}
	h.last, h.event = m, e
	h.owned = h.owned || e.State == ownership.Owned
	return e
}

// unblockAcquire lets Acquire return.
func (h *Hold) unblockAcquire() { h.readyOnce.Do(func() { close(h.ready) }) }

// endHold ends the context, with the loss as its cause unless it was released.
func (h *Hold) endHold(reason ownership.Reason, detail string, successor *lease.Summary) {
	h.markEnded()
	h.mu.Lock()
	released, s, e := h.released, h.scope, h.last.GetEpoch()
	cause := h.event.Cause
	h.mu.Unlock()
	if released {
		h.cancelContext(nil)
		return
	}
	defer h.cancel() // nothing is waited for any more
	h.cancelContext(&LostError{Scope: s.String(), Epoch: e, Reason: string(reason), Detail: detail, Successor: successor, Cause: cause})
}

func (h *Hold) markEnded() { h.doneOnce.Do(func() { close(h.done) }) }

// Ended returns a channel that is closed when no scope is held any more. The context may
// end earlier; then call Release for the scopes that are left.
func (h *Hold) Ended() <-chan struct{} { return h.done }

// cancelIfLostOrSuperseded ends the context as soon as one scope is lost or has to be released. The
// other scopes stay held until Release.
func (h *Hold) cancelIfLostOrSuperseded(e Event) {
	if e.State == ownership.Lost {
		h.cancelContext(h.newLostError(e))
	} else if e.SupersededBy != "" {
		h.cancelContext(&SupersededError{Scope: e.Scope.String(), By: e.SupersededBy, Until: e.EndsAt, MayCleanUp: !e.isSettling})
	}
}

func (h *Hold) newLostError(e Event) *LostError {
	p := Part{hold: h, scope: e.Scope}
	return &LostError{Scope: e.Scope.String(), Epoch: uint64(p.Token()), Reason: string(e.Reason), Detail: e.Detail, Successor: e.Successor, Cause: e.Cause}
}

// LostBeforeRelease returns a *LostError if a scope was lost before Release, or else nil. It also
// knows a loss that a paused process has learned of only from the response to Release.
func (h *Hold) LostBeforeRelease() error {
	if lost := h.lostBefore.Load(); errors.As(context.Cause(h.ctx), &lost) || lost != nil {
		return lost
	}
	return nil
}

// acquireError returns the reason for which the scope was not granted, or nil if it was.
func (h *Hold) acquireError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.owned:
		return nil
	case h.err != nil:
		return h.err
	case h.event.Reason == ownership.AuthorityUnreachable:
		err := fmt.Errorf("%w: %s", ErrUnreachable, h.event.Detail)
		if h.event.Cause != "" {
			return &unservedError{err, h.event.Cause}
		}
		return err
	case h.event.Successor != nil && (h.event.Reason == ownership.Refused || h.event.Reason == ownership.WaitTimeout):
		return &BusyError{Scope: h.event.Successor.Scope.String(), Holder: *h.event.Successor, Waited: h.event.Reason == ownership.WaitTimeout, Message: h.event.Detail,
			Request: h.event.Place.Request, Cause: h.event.Cause}
	}
	refusal := &RefusedError{Reason: string(h.event.Reason), Detail: h.event.Detail, Scope: h.scope.String(), Holder: h.event.Successor, Request: h.event.Place.Request,
		RetryAfter: h.event.RetryAfter, Cause: h.event.Cause}
	return refusal.withSite(h.last.GetSite())
}

// Work tells the sidecar what the caller does under the hold that no proxy sees, such as the name of
// a command. If the caller dies before Release, the outcome of this work is unknown. An empty text
// says that the work has ended. If the sidecar does not respond, Work retries until ctx ends. A
// sidecar of the first release cannot record work: Work then returns a *RefusedError with the reason
// ownership.UpgradeNeeded, and the hold stays as it is. Under a lost hold it returns the *LostError.
//
// With Grace, Work first waits until an uncertain hold is confirmed. The hold has no grace while it has work.
func (h *Hold) Work(ctx context.Context, what string) error {
	return h.nameWork(ctx, &pb.WorkRequest{Work: what})
}

// Supervise is Work for work that is done by the processes that this one starts from now on. If the
// hold is lost and they outlive its hard deadline, for example because this process is paused, the
// sidecar kills them and their descendants. Release waits for their end, and the sidecar kills them after
// its settle_timeout. An older sidecar does neither.
func (h *Hold) Supervise(ctx context.Context, what string) error {
	return h.nameWork(ctx, &pb.WorkRequest{Work: what, Supervised: true})
}

// SupervisePausable is Supervise for a caller that pauses these processes from Event.UncertainAt on, until
// the hold is owned again, and calls ReportPaused. With session.grace, the hold and its context then last
// until Event.GraceUntil. The caller must end work that it has not paused by Event.Deadline, and must
// not act under the hold itself.
func (h *Hold) SupervisePausable(ctx context.Context, what string) error {
	return h.nameWork(ctx, &pb.WorkRequest{Work: what, Supervised: true, Pausable: true})
}

// ReportPaused tells the sidecar that all supervised processes are paused, and stay so until the hold is
// owned again. id is Event.PauseID of the latest event. Call it again for each new id that is not zero.
// Errors: as for Work.
func (h *Hold) ReportPaused(ctx context.Context, id int64) error {
	if id == 0 { // the request would say that the work has ended
		return nil
	}
	return h.sendWork(ctx, &pb.WorkRequest{PausedFor: id})
}

func (h *Hold) sendWork(ctx context.Context, r *pb.WorkRequest) error {
	h.mu.Lock()
	r.HoldKey = h.last.GetHoldKey()
	h.mu.Unlock()
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	for {
		_, err := h.c.holds.Work(ctx, r)
		if err == nil {
			return nil
		}
		if status.Code(err) == codes.NotFound && clock.Wait(h.ctx, h.c.clock, time.Second) != nil { // the stream tells why
			return h.wrapWorkError(context.Cause(h.ctx))
		}
		if status.Code(err) == codes.Unimplemented {
			err = &ability.OutdatedError{Side: ability.Sidecar, Unknown: "the work of a holder (" + string(ability.Work) + ")"}
		}
		if status.Code(err) != codes.Unavailable || clock.Wait(ctx, h.c.clock, pauses.NextBackOff()) != nil {
			return h.wrapWorkError(toCallError(ctx, err))
		}
	}
}

func (h *Hold) wrapWorkError(err error) error {
	return fmt.Errorf("name the work under %s: %w", h.scope, err)
}
