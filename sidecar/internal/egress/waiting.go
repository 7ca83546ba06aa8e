package egress

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/keeper"
)

// The pauses before a request asks a silent authority again.
const (
	firstUnansweredPause   = 250 * time.Millisecond
	longestUnansweredPause = 2 * time.Second
)

// callerWakeTime is how long a request stays unsent after the confirmation of its hold. Its caller may have
// been paused, and notices only now that its timeout has passed.
const callerWakeTime = time.Second

// MayHaveTimedOut reports whether a call that arrived at this time has waited for so long that its caller may have
// given up. Such a call is sent only if its caller is still there.
func MayHaveTimedOut(c clock.Clock, arrived boottime.Instant) bool {
	return c.Boot().Sub(arrived) >= callerWakeTime
}

// IsUnanswered reports whether err says that the authority has not responded.
func IsUnanswered(err error) bool {
	return errors.Is(err, keeper.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded)
}

// CanWait reports whether a refused request can outlast an outage of the authority, because its hold has a
// grace (DESIGN 4.9), or an alarm of the witness. It is false for nil.
func CanWait(refused *gate.Refusal) bool {
	return refused.MayWait() || refused != nil && refused.Unanswered && refused.Term.GraceUntil != 0
}

// WaitingRequest is a request of which nothing has been sent.
type WaitingRequest struct {
	Call  Call
	Clock clock.Clock
	// TTL is that of the session. A hold becomes uncertain sooner if the authority is away, so a request that
	// stays unanswered for longer is refused.
	TTL     time.Duration
	Pending *Pending // counts the request while it waits

	pauses   backoff.BackOff // nil unless the last refusal was for a missing response
	giveUpAt boottime.Instant
}

// Begin admits the call and makes its intent durable, as Effects.Begin does. It waits for as long as the request
// CanWait. A refusal is recorded already.
func (w *WaitingRequest) Begin(ctx context.Context, x Effects, e effect.Effect, r RetryPolicy) (*RunningEffect, *effect.Effect, *gate.Refusal) {
	permit, refused := w.Call.Admit()
	hasWaited := false
	for {
		if refused != nil {
			hasWaited = true
			permit, refused = w.Readmit(ctx, refused)
		}
		if refused != nil {
			if refused.Term.Scope.IsZero() {
				refused.Term = w.Call.Gate.Term(w.Call.Hold)
			}
			x.Refuse(e, refused)
			return nil, nil, refused
		}
		var life *RunningEffect
		var prior *effect.Effect
		life, prior, refused = x.Begin(permit, e, r)
		if life != nil {
			life.HasWaited = hasWaited
		}
		if !CanWait(refused) {
			return life, prior, refused
		}
		e.ID = "" // the journal has the id as not sent. A retry of the call finds the new effect by its alias
	}
}

// Readmit waits for as long as the request CanWait, and returns a new permit or the final refusal. It returns
// no permit if ctx has ended during the wait.
func (w *WaitingRequest) Readmit(ctx context.Context, refused *gate.Refusal) (*Permit, *gate.Refusal) {
	w.Pending.Begin()
	defer w.Pending.End()
	for CanWait(refused) {
		if final := w.await(ctx, refused); final != nil {
			return nil, final
		}
		var permit *Permit
		permit, refused = w.Call.Admit()
		if refused == nil {
			return permit, nil
		}
	}
	return nil, refused
}

// await returns nil if the request should try again.
func (w *WaitingRequest) await(ctx context.Context, refused *gate.Refusal) *gate.Refusal {
	if refused.Unanswered {
		if !w.pauseBeforeRetry(ctx) {
			return refused
		}
		return nil
	}
	w.pauses = nil
	began := w.Clock.Boot()
	final := w.Call.Gate.AwaitVerdict(ctx, refused.Term.Key)
	if final == nil {
		waited := w.Clock.Boot().Sub(began)
		_ = clock.Wait(ctx, w.Clock, min(waited, callerWakeTime)) // ctx has the error
	}
	if ctx.Err() != nil {
		return cmp.Or(final, refused)
	}
	return final
}

// pauseBeforeRetry reports whether the request should ask the authority again.
func (w *WaitingRequest) pauseBeforeRetry(ctx context.Context) bool {
	now := w.Clock.Boot()
	if w.pauses == nil {
		w.pauses = clock.NewBackoff(firstUnansweredPause, longestUnansweredPause, 0)
		w.giveUpAt = now.Add(w.TTL)
	}
	if !now.Before(w.giveUpAt) {
		return false
	}
	_ = clock.Wait(ctx, w.Clock, w.pauses.NextBackOff()) // ctx has the error
	return ctx.Err() == nil
}
