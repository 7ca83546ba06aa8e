package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Release releases the scope. No new effect starts, and Release blocks until the current
// ones have an outcome. It returns the number of effects with an unknown outcome. If the
// sidecar does not respond, Release retries until the hard deadline, when the lease expires
// anyway. nil means that the hold has lasted until its release, and with Succeeded and an Ordinal
// that the success is stored. Errors: *LostError, ErrUnreachable, *RefusedError, ctx's.
//
// First it waits until the providers have all that was sent to the addresses of the hold. If the sidecar has dropped
// any of that, the scope is released without a success, and the *RefusedError has the reason undelivered.
//
// With a ctx that has ended, the hold ends uncleanly. To release after a signal, pass context.WithoutCancel(ctx).
//
// With Grace, Release retries until the end of the grace. It waits until a suspended hold is confirmed or
// lost. If ctx ends during that wait, the hold is lost.
func (h *Hold) Release(ctx context.Context, how ...Ending) (unknown int, err error) {
	ctx, span := tracing.Of(ctx).Call(tracing.Continue(ctx, h.trace), tracing.Release)
	unknown, err = h.release(ctx, how)
	span.End(func() tracing.Facts { return h.releaseSpanFacts(err) })
	return unknown, err
}

// giveUpTimeout is how long a sidecar that does not respond can delay an Acquire that was given up.
const giveUpTimeout = 500 * time.Millisecond

// giveUp releases a request that Acquire has given up. Its grant may be on its way, and the end of the stream alone
// would then count as a crash of the job.
func (h *Hold) giveUp(values context.Context) {
	ctx, cancel := context.WithTimeout(values, giveUpTimeout)
	defer cancel()
	select {
	case <-h.firstEvent:
	case <-h.followerDone:
	case <-ctx.Done():
	}
	if key := h.Key(); key != "" {
		_, _ = h.c.api.Release(ctx, &pb.LocalReleaseRequest{HoldKey: key, NoWait: true}) // the end of the stream follows
	}
}

// ReleaseChecked is another name for Release.
func (h *Hold) ReleaseChecked(ctx context.Context, how ...Ending) (unknown int, err error) {
	return h.Release(ctx, how...)
}

func (h *Hold) release(ctx context.Context, how []Ending) (unknown int, err error) {
	h.mu.Lock()
	repeat := h.released
	h.released, h.followsRelease = true, h.request.GetGrace()
	r := &pb.LocalReleaseRequest{HoldKey: h.last.GetHoldKey()}
	h.mu.Unlock()
	for _, say := range how {
		say(r)
	}
	h.cancelContext(nil)
	defer h.cancel()
	if h.request.GetGrace() {
		defer h.markEnded() // until then a restarted sidecar gets the stream, or it would take the caller for dead
	} else {
		h.markEnded()
	}
	unknown, err = h.sendRelease(ctx, r, repeat)
	if lost := h.checkNotLost(r); lost != nil {
		return unknown, errors.Join(lost, err)
	}
	return unknown, err
}

// sendRelease retries until the deadline while the sidecar does not respond. repeat says that an earlier
// attempt may have ended the hold.
func (h *Hold) sendRelease(ctx context.Context, r *pb.LocalReleaseRequest, repeat bool) (unknown int, err error) {
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	var deadline boottime.Instant
	for ; ; repeat = true {
		deadline = max(deadline, h.readReleaseDeadline())
		m, err := h.c.SendRelease(ctx, h.lastEvent(), r)
		if m != nil {
			if h.dropTicket != nil {
				h.dropTicket()
			}
			h.recordReleasing()
			unknown, refusal := h.readReleaseResult(m)
			return unknown, cmp.Or(err, refusal, h.recordKeepResult(r, m))
		}
		if status.Code(err) == codes.NotFound && !repeat { // no earlier attempt has ended it
			h.lostBefore.Store(h.newLostError(h.unknownHoldEvent()))
			return 0, nil // the loss is the error
		}
		deadline = max(deadline, h.readReleaseDeadline()) // heartbeats have moved it during a delivery
		if status.Code(err) != codes.Unavailable || !h.c.clock.Boot().Before(deadline) {
			return 0, fmt.Errorf("release %s: %w", h.scope, toCallError(ctx, err))
		}
		if clock.Wait(ctx, h.c.clock, pauses.NextBackOff()) != nil {
			return 0, fmt.Errorf("release %s: %w", h.scope, ctx.Err())
		}
	}
}

func (h *Hold) readReleaseDeadline() boottime.Instant {
	if h.request.GetGrace() {
		return h.Current().finalDeadline()
	}
	return h.Current().Deadline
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

// checkNotLost fails for a hold that was lost before its release r.
func (h *Hold) checkNotLost(r *pb.LocalReleaseRequest) error {
	lost := h.LostBeforeRelease()
	if lost == nil {
		return nil
	}
	if ordinal := h.request.GetOrdinal(); ordinal != 0 && r.GetSucceeded() {
		return fmt.Errorf("ordinal %d may not be recorded: %w", ordinal, lost)
	}
	return fmt.Errorf("release %s: %w", h.scope, lost)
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
		h.recordNotices(part)
		if part.GetState() == string(ownership.Lost) {
			h.lostBefore.CompareAndSwap(nil, h.newLostError(h.c.eventFromProto(part)))
		}
	}
	if m.GetReason() == string(ownership.NoSuccessor) {
		return unknown, &RefusedError{Reason: m.GetReason(), Detail: m.GetDetail()}
	}
	return unknown, nil
}

// Settle stops new effects under the hold, and blocks until the current ones have an
// outcome. Use it when an operation is cancelled. The scope stays owned and the context
// continues, so that you can write your last record before you call Release. Settle returns
// the number of effects with an unknown outcome. With such effects, the policy of the scope
// may block it until an operator resolves them. Errors: *RefusedError when the scope is no
// longer owned, ErrUnreachable, ctx's.
func (h *Hold) Settle(ctx context.Context) (unknown int, err error) {
	var m *pb.HoldEvent
	err = h.retryInGrace(ctx, func() (err error) {
		m, err = h.c.api.Settle(ctx, &pb.LocalSettleRequest{HoldKey: h.Key()})
		return err
	})
	if err != nil {
		if ctx.Err() != nil {
			return 0, fmt.Errorf("settle %s: %w", h.scope, ctx.Err())
		}
		return 0, fmt.Errorf("settle %s: %w", h.scope, toCallError(ctx, err))
	}
	return int(m.GetUnknownEffects()), nil
}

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

// KeepDespiteFailure goes with KeepFor: a release with Failed keeps the scopes too, and records no ordinal. A job that
// was cancelled, has crashed, has timed out or leaves an unknown outcome keeps nothing, and Release then returns a
// *RefusedError with the reason not-kept. A release without Succeeded or Failed keeps nothing either.
func KeepDespiteFailure() Option { return func(o *options) { o.request.KeepDespiteFailure = true } }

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
	if err != nil {
		return false, toCallError(ctx, err)
	}
	return m.GetGivenBack(), nil
}

// recordKeepResult reads from the last event of a release whether each scope is kept.
func (h *Hold) recordKeepResult(r *pb.LocalReleaseRequest, last *pb.HoldEvent) error {
	hasKeptResult := r.GetSucceeded() || h.request.GetKeepDespiteFailure() && r.GetResult() != ""
	asksForKeep := h.request.GetKeepFor() != nil && hasKeptResult && r.GetHandOnTo() == ""
	if !asksForKeep || r.GetNoWait() {
		return nil
	}
	var first time.Time
	var kept []string
	var unkept *pb.HoldEvent
	for _, m := range append([]*pb.HoldEvent{last}, last.GetMore()...) {
		if m.GetReason() != string(ownership.Kept) && !wire.HasMadeKeep(m) {
			unkept = cmp.Or(unkept, m)
			continue
		}
		kept = append(kept, m.GetScope())
		if until := m.GetHolder().GetUntil().AsTime(); first.IsZero() || until.Before(first) {
			first = until
		}
	}
	if unkept != nil {
		return newNotKeptError(unkept, kept)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kept = first
	return nil
}

// newNotKeptError also names the other scopes that are kept, because the authority decides for each scope by itself.
func newNotKeptError(unkept *pb.HoldEvent, kept []string) *RefusedError {
	detail := fmt.Sprintf("%s is not kept: %s", unkept.GetScope(), cmp.Or(unkept.GetDetail(), unkept.GetReason()))
	if len(kept) > 0 {
		detail += ". Still kept: " + strings.Join(kept, ", ") + ". To end that, use `forgeyard give-back`"
	}
	return &RefusedError{Reason: string(ownership.NotKept), Scope: unkept.GetScope(), Detail: detail}
}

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
	return h.DetachToJob(ctx, d, JobProcesses{Watched: pid})
}

// JobProcesses names processes of a job, each of the same user or an ancestor of this one. 0 names none.
type JobProcesses struct {
	// Watched ends the hold when it ends, as in DetachToProcess.
	Watched int32
	// StepsRoot is the process below which the steps run. With it and without Watched, the hold needs renewals as with
	// EndsWithJob. If the hold ends early, the sidecar stops the running step.
	StepsRoot int32
}

// DetachToJob is Detach for a hold that ends with its job.
func (h *Hold) DetachToJob(ctx context.Context, d time.Duration, job JobProcesses) error {
	h.mu.Lock()
	h.released = true // the stream is not opened again, which would bind the hold to it
	r := &pb.DetachRequest{HoldKey: h.last.GetHoldKey(), Detach: durationpb.New(d), Pid: job.Watched, JobPid: job.StepsRoot}
	deadline := h.event.Deadline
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
		case code != codes.Unavailable || !c.clock.Boot().Before(deadline):
			return toCallError(ctx, err)
		}
		if clock.Wait(ctx, c.clock, pauses.NextBackOff()) != nil {
			return ctx.Err()
		}
	}
}

// ReportCancel is CancelledAt for a hold that goes on. Another process of the user may have the hold with
// this key. A hold that has ended is no error.
func (c *Client) ReportCancel(ctx context.Context, key string, times ...time.Time) error {
	return c.sendCancel(ctx, &pb.ReportCancelRequest{HoldKey: key, CancelledAt: toTimestamps(times)})
}

// ReportLeftBehind is ReportCancel for processes that a failed command had left behind. Their job does not count
// as cancelled.
func (c *Client) ReportLeftBehind(ctx context.Context, key string, times ...time.Time) error {
	return c.sendCancel(ctx, &pb.ReportCancelRequest{HoldKey: key, CancelledAt: toTimestamps(times), EndedFor: "left-behind"})
}

func (c *Client) sendCancel(ctx context.Context, r *pb.ReportCancelRequest) error {
	_, err := pb.NewCancelServiceClient(c.conn).ReportCancel(ctx, r)
	if err == nil || status.Code(err) == codes.NotFound {
		return nil
	}
	return toCallError(ctx, err)
}
