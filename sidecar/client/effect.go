package client

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// Undertaking is a declared effect: one that no proxy sees, such as a git push.
type Undertaking struct {
	Provider  string // name of the provider: git, adb, helm
	Operation string
	Key       string        // an effect that has succeeded is not repeated under its key; empty: no key
	Safety    effect.Safety // empty: manual-only
	Content   string        // compared with that of an earlier effect with the same key
	CommandID string        // a ULID; a retry of Begin with it gets the same effect, in its present state
	// Supervised says that the effect is done by the processes that this one starts after Begin. The
	// sidecar kills them and their descendants if the hold ends before Finish.
	Supervised bool
}

// Effect is an Undertaking whose intent is on disk.
type Effect struct {
	effect.Effect        // if its state is not Started, it is the stored outcome for the key: do nothing
	Token         string // the same for every attempt, for providers that recognise retries
	// Pauses says that this process is a part of the hold's paused work. The effect outlasts an outage with that.
	Pauses bool

	c   *Client
	key string
}

// Begin writes the intent of an effect to disk. Then do the work, and call Finish. Errors:
// *RefusedError with the code of the refusal, ErrUnreachable, ctx's.
//
// With Grace, Begin waits until an uncertain hold is confirmed, also over a restart of the sidecar. An effect
// that is running at the hard deadline gets an unknown outcome, because nothing pauses it.
func (h *Hold) Begin(ctx context.Context, u Undertaking) (e *Effect, err error) {
	err = h.retryInGrace(ctx, func() (err error) {
		e, err = h.c.BeginUnder(ctx, h.Key(), u)
		return err
	})
	return e, err
}

// BeginUnder is Hold.Begin for the hold of another process, identified by its key. It does not retry.
func (c *Client) BeginUnder(ctx context.Context, holdKey string, u Undertaking) (*Effect, error) {
	m, err := c.api.BeginEffect(ctx, &pb.BeginEffectRequest{
		HoldKey:     holdKey,
		Provider:    u.Provider,
		Operation:   u.Operation,
		Key:         u.Key,
		RetrySafety: string(u.Safety),
		Content:     u.Content,
		CommandId:   u.CommandID,
		Supervised:  u.Supervised,
	})
	if err != nil {
		return nil, fmt.Errorf("begin %q of %q: %w", u.Operation, u.Provider, toRefusalError(ctx, err))
	}
	e, err := wire.FromEffect(m.GetEffect())
	if err != nil {
		return nil, fmt.Errorf("begin %q of %q: %w", u.Operation, u.Provider, err)
	}
	return &Effect{Effect: e, Token: m.GetToken(), Pauses: m.GetPauses(), c: c, key: holdKey}, nil
}

// toRefusalError is toCallError with the code that the gate gave.
func toRefusalError(ctx context.Context, err error) error {
	for _, detail := range status.Convert(err).Details() {
		if e, ok := detail.(*pb.HoldEvent); ok {
			return &RefusedError{Reason: e.GetReason(), Detail: e.GetDetail(), Scope: e.GetScope(), Cause: e.GetCause()}
		}
	}
	return toCallError(ctx, err)
}

// Finish records the outcome of the effect: Succeeded, Failed if nothing was done, or
// Unknown. It also works after the loss of the hold. If the sidecar does not respond, Finish
// retries until ctx ends. Errors: *RefusedError, ctx's.
func (e *Effect) Finish(ctx context.Context, outcome effect.State, reason string) error {
	r := &pb.FinishEffectRequest{HoldKey: e.key, Effect: e.ID, Outcome: string(outcome), Reason: reason}
	return e.c.retryWhileUnavailable(ctx, func() error {
		_, err := e.c.api.FinishEffect(ctx, r)
		return err
	})
}

func (c *Client) retryWhileUnavailable(ctx context.Context, call func() error) error {
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	for {
		err := call()
		if err == nil {
			return nil
		}
		if status.Code(err) != codes.Unavailable && ctx.Err() == nil {
			return toCallError(ctx, err)
		}
		if err := clock.Wait(ctx, c.clock, pauses.NextBackOff()); err != nil {
			return err
		}
	}
}

// Follow calls f with the current state of another process's hold, and with every change,
// also after a restart of the sidecar. It blocks until the hold has ended, and then returns
// nil. Errors: ctx's.
func (c *Client) Follow(ctx context.Context, holdKey string, f func(Event)) error {
	return c.follow(ctx, &pb.WatchRequest{HoldKey: holdKey}, f)
}

func (c *Client) follow(ctx context.Context, r *pb.WatchRequest, f func(Event)) error {
	pauses := clock.NewBackoff(firstPause, maxPause, 0)
	for {
		stream, err := c.api.Watch(ctx, r)
		for err == nil {
			var m *pb.HoldEvent
			if m, err = stream.Recv(); err == nil {
				f(c.eventFromProto(m))
				pauses.Reset()
				if m.GetFinal() {
					return nil
				}
			}
		}
		if status.Code(err) == codes.NotFound {
			return nil
		}
		if err := clock.Wait(ctx, c.clock, pauses.NextBackOff()); err != nil {
			return err
		}
	}
}
