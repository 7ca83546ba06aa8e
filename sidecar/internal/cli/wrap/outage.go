//go:build linux

package wrap

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// outageTimeout is above the outage that an installed sidecar outlasts.
	outageTimeout = 3 * time.Minute
	// sidecarStartTimeout is for a sidecar that the job has started just before the command.
	sidecarStartTimeout = 20 * time.Second
	// silentOutage is how long a command retries before it says so.
	silentOutage = 5 * time.Second
)

// RetryThroughOutage calls send until the sidecar at socket and its authority have decided. It is for a
// report of a job that no later command repeats. It gives up sooner if no sidecar runs.
func RetryThroughOutage(ctx context.Context, c clock.Clock, say func(string, ...any), socket string, send func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, outageTimeout)
	said := make(chan struct{})
	go func() { // send may block for the whole outage
		defer close(said)
		if clock.Wait(ctx, c, silentOutage) == nil {
			say("waiting up to %s: the sidecar or the authority does not respond", show.ShortDuration(outageTimeout))
		}
	}()
	defer func() {
		cancel()
		<-said
	}()
	for sidecarSeen := c.Boot(); ; {
		err := send(ctx)
		if !errors.Is(err, client.ErrUnreachable) {
			return err
		}
		if cli.NoSidecar(socket) == "" {
			sidecarSeen = c.Boot()
		}
		if c.Boot().Sub(sidecarSeen) >= sidecarStartTimeout || clock.Wait(ctx, c, retryPause) != nil {
			return err
		}
	}
}

// WatchObstacle sends at most one text: why a sidecar that still renews its leases cannot finish a call, as with a
// locked store. It reads no status during a quick call, and ends with ctx.
func WatchObstacle(ctx context.Context, readStatus func(context.Context) (*pb.StatusResponse, error)) <-chan string {
	obstacle := make(chan string, 1)
	go func() {
		for clock.Wait(ctx, clock.System(), silentOutage) == nil {
			s, _ := readStatus(ctx) // the call itself reports a sidecar that does not respond
			if s.GetConnected() && s.GetState() == "confirmed" && s.GetDetail() != "" {
				obstacle <- s.GetDetail()
				return
			}
		}
	}()
	return obstacle
}

// graceCallInterval is the time between two checks of a call, and before its retry.
const graceCallInterval = 250 * time.Millisecond

// IsUnconfirmed reports whether a listed hold waits for the authority, and may do so beyond its hard deadline.
func IsUnconfirmed(h *pb.HoldEvent) bool {
	return h.GetState() == string(ownership.Uncertain) && h.GetGrace() != nil
}

// IsEventUnconfirmed is IsUnconfirmed for an event, which may be old.
func IsEventUnconfirmed(e client.Event, now boottime.Instant) bool {
	return e.GraceUntil != 0 && !(Timeline{Hold: e}).isHoldConfirmed(now)
}

// GraceWait lets the calls of one command wait for the authority, for as long as their hold has a grace
// (DESIGN 4.9).
type GraceWait struct {
	Say     func(format string, args ...any)
	Delayed string // what waits, for users: "the release"

	hasWaited bool
}

// Announce says why the command waits, unless it has said so before.
func (w *GraceWait) Announce(scopes string, left time.Duration) {
	if w.hasWaited {
		return
	}
	w.hasWaited = true
	w.Say("%s cannot be confirmed: %s waits for the authority, for up to %s (session.grace)",
		scopes, w.Delayed, show.ShortDuration(max(left, 0).Round(time.Second)))
}

// GraceCall is a call to the sidecar about one hold.
type GraceCall struct {
	Client *client.Client
	Key    string
	// Timeout does not run while the hold waits for the authority, or while this process is paused.
	Timeout time.Duration
	// Listed is the hold as it was listed, or nil. A hold that is being released no longer shows its grace.
	Listed *pb.HoldEvent
	// Waiting restarts Timeout with each value. It may be nil.
	Waiting <-chan struct{}
	Send    func(context.Context) error // must be safe to retry
}

// Call sends the call until the sidecar has decided it. Errors: those of Send, client.ErrUnreachable.
func (w *GraceWait) Call(ctx context.Context, call GraceCall) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	hold := followGrace(ctx, call)
	results := make(chan error, 1)
	send := func() { results <- call.Send(ctx) }
	go send()
	tick := hold.clock.NewTimer(graceCallInterval)
	defer tick.Stop()
	obstacle := WatchObstacle(ctx, func(ctx context.Context) (*pb.StatusResponse, error) {
		return call.Client.API().Status(ctx, &pb.StatusRequest{OmitHolds: true})
	})
	var undecided error // of the last attempt; nil while one is pending
	for left := call.Timeout; ; {
		select {
		case undecided = <-results:
			if !isUnavailable(undecided) && !isRefusedAsUncertain(undecided) {
				return undecided
			}
			tick.Reset(graceCallInterval) // the first event may still be on its way
			continue
		case why := <-obstacle:
			w.Say("%s waits: %s", w.Delayed, why)
			continue
		case <-call.Waiting:
			left = call.Timeout
			continue
		case <-tick.C():
			tick.Reset(graceCallInterval)
		}
		hold.readEvent()
		left -= graceCallInterval
		if hold.isWaiting() {
			w.Announce(hold.last.Scope.String(), hold.graceLeft())
			left = call.Timeout
		}
		if hold.mayBePaused() {
			left = call.Timeout
		}
		mayPass := hold.graceLeft() > 0 && (w.hasWaited || isUnavailable(undecided))
		switch {
		case undecided != nil && left > 0 && mayPass:
			undecided = nil
			go send()
		case undecided != nil:
			return undecided
		case left <= 0:
			return fmt.Errorf("%w: the sidecar or the authority did not respond within %s; check `forgeyard sidecar status`", client.ErrUnreachable, show.ShortDuration(call.Timeout))
		}
	}
}

// AwaitConfirmation blocks while a listed hold is uncertain, and reports whether it is owned then. Errors:
// client.ErrUnreachable, ctx's.
func (w *GraceWait) AwaitConfirmation(ctx context.Context, c *client.Client, h *pb.HoldEvent) (bool, error) {
	verdict := make(chan ownership.State, 1)
	err := w.Call(ctx, GraceCall{
		Client:  c,
		Key:     h.GetHoldKey(),
		Timeout: restartTimeout,
		Listed:  h,
		Send: func(ctx context.Context) error {
			following, stop := context.WithCancel(ctx)
			defer stop()
			state := ownership.Uncertain
			_ = c.Follow(following, h.GetHoldKey(), func(e client.Event) { // it fails only with its context
				state = e.State
				if state != ownership.Uncertain {
					stop()
				}
			})
			verdict <- state
			return ctx.Err()
		},
	})
	return err == nil && <-verdict == ownership.Owned, err
}

func isUnavailable(err error) bool { return status.Code(err) == codes.Unavailable }

// isRefusedAsUncertain is true for a call that has waited in a sidecar that stops.
func isRefusedAsUncertain(err error) bool {
	refused, ok := errors.AsType[*client.RefusedError](err)
	return ok && gate.Code(refused.Reason) == gate.CodeUncertain
}

// followedHold is what a call knows of the grace of its hold.
type followedHold struct {
	clock      clock.Clock
	events     chan client.Event
	last       client.Event
	graceUntil boottime.Instant // the latest that was known; zero: none
}

func followGrace(ctx context.Context, call GraceCall) *followedHold {
	h := &followedHold{clock: clock.System(), events: make(chan client.Event, 1)}
	if call.Listed.GetGrace() != nil {
		h.graceUntil = h.clock.Boot().Add(GraceLeft(call.Listed, h.clock.Boot()))
	}
	if IsUnconfirmed(call.Listed) { // the sidecar may stop before the first event
		h.last.State = ownership.Uncertain
		h.last.Scope, _ = scope.Parse(call.Listed.GetScope()) // the sidecar has checked it
	}
	go func() { _ = call.Client.FollowWithGrace(ctx, call.Key, StoreLatestEvent(h.events)) }() // it ends with ctx
	return h
}

func (h *followedHold) readEvent() {
	select {
	case h.last = <-h.events:
		h.graceUntil = max(h.graceUntil, h.last.GraceUntil)
	default:
	}
}

func (h *followedHold) graceLeft() time.Duration { return h.graceUntil.Sub(h.clock.Boot()) }

func (h *followedHold) isWaiting() bool {
	return h.graceLeft() > 0 && !(Timeline{Hold: h.last}).isHoldConfirmed(h.clock.Boot())
}

// mayBePaused reports whether calls wait for a heartbeat after a pause of the machine. That needs no grace.
func (h *followedHold) mayBePaused() bool {
	return h.last.Reason == ownership.ClockEvent && h.clock.Boot().Before(h.last.Deadline)
}

// GraceLeft returns how long a listed hold with a grace lasts without a confirmation.
func GraceLeft(h *pb.HoldEvent, now boottime.Instant) time.Duration {
	grace := h.GetGrace().AsDuration()
	if untilDeadline := h.GetDeadlineIn().AsDuration(); untilDeadline > 0 {
		return untilDeadline + grace
	}
	// The reading means something else in another time namespace.
	suspendedFor := now.Sub(boottime.Instant(h.GetDeadlineAtBoottime()))
	if suspendedFor < 0 || suspendedFor > grace {
		return grace
	}
	return grace - suspendedFor
}

// MinOutcomeTimeout is the shortest time for which the command tries to record an outcome, also
// after the hold has ended.
const MinOutcomeTimeout = 5 * time.Second

// OutcomeTimeout is how long a command waits for an unavailable sidecar.
const OutcomeTimeout = time.Minute

// DescribeUnreachable says why the sidecar at this socket, or the authority behind it, gave
// no response.
func DescribeUnreachable(socket string, err error) string {
	if all, ok := errors.AsType[*triedError](err); ok {
		return DescribeUnreachable(socket, all.error) + all.tried
	}
	if !errors.Is(err, client.ErrUnreachable) {
		return err.Error()
	}
	if why := cli.NoSidecar(socket); why != "" {
		return why
	}
	var answered interface{ GRPCStatus() *status.Status }
	if errors.As(err, &answered) {
		return cli.DescribeOutage(socket, answered.GRPCStatus().Message())
	}
	return strings.TrimPrefix(err.Error(), client.ErrUnreachable.Error()+": ")
}

// describeRetryCause is DescribeUnreachable for a job that still waits. Its advice is conditional,
// because a sidecar that is starting cannot be told from none.
func describeRetryCause(socket string, err error) string {
	if cli.NoSidecar(socket) != "" && cli.MayServeLater(socket) {
		return fmt.Sprintf("no sidecar responds at %s (--socket or FORGEYARD_SOCKET names it); it may still be starting. If not, %s", socket, defaultpath.SidecarAdvice(socket))
	}
	return DescribeUnreachable(socket, err)
}

// MaxSilence is the time between two lines of something that waits. CI systems end jobs
// that print nothing for ten minutes, some after five.
const MaxSilence = 3 * time.Minute
