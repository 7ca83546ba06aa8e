package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	firstLeadPause     = 250 * time.Millisecond
	maxLeadPause       = 4 * time.Second
	leadReleaseTimeout = time.Minute // after the grace, if there is one
)

// LeadFunc works under a hold. It must return when ctx ends, and must not release the hold.
type LeadFunc func(ctx context.Context, hold *Hold) error

// Lead waits for a scope as a standby, and calls work while the scope is owned. The context of work ends at a loss,
// at a supersession, and with ctx. When work has returned, for whatever reason, Lead releases the scope, and begins
// again with backoff. It returns after that release if ctx has ended or the client is closed.
// No error ends it, not even a refusal or a sidecar that is down. It logs them to the default logger of log/slog.
//
// opts are those of Acquire. The defaults are Patient, a Wait of an hour, and a holder of the kind controller.
func (c *Client) Lead(ctx context.Context, s scope.Scope, work LeadFunc, opts ...Option) {
	name := fmt.Sprintf("%s-%d", filepath.Base(os.Args[0]), os.Getpid())
	opts = append([]Option{As(lease.HolderController, name), Wait(time.Hour), Patient()}, opts...)
	pauses := clock.NewBackoff(firstLeadPause, maxLeadPause, 0.25)
	for ctx.Err() == nil && !c.conn.Closed() {
		began := c.clock.Boot()
		hold, err := c.Acquire(ctx, s, opts...)
		busy, isBusy := errors.AsType[*BusyError](err)
		hasOnlyWaited := isBusy && busy.Waited
		if err == nil {
			hold.runAndRelease(ctx, work)
		} else if !hasOnlyWaited && ctx.Err() == nil {
			slog.Warn("forgeyard: not granted, and asking again", "scope", s.String(), "error", err)
		}
		if c.clock.Boot().Sub(began) > maxLeadPause {
			pauses.Reset()
		}
		_ = clock.Wait(ctx, c.clock, pauses.NextBackOff()) // the loop checks ctx
	}
}

func (h *Hold) runAndRelease(ctx context.Context, work LeadFunc) {
	defer h.endHold(ownership.CallerGone, "its function has panicked", nil) // no effect after Release
	log := slog.With("scope", h.scope.String(), "token", uint64(h.Token()))
	workCtx, stopWork := context.WithCancelCause(h.ctx)
	defer stopWork(nil)
	stopWatching := context.AfterFunc(ctx, func() { stopWork(context.Cause(ctx)) })
	defer stopWatching()

	log.Info("forgeyard: leading")
	if err := work(workCtx, h); isFailure(workCtx, err) {
		log.Warn("forgeyard: the work has failed", "error", err)
	}
	log.Info("forgeyard: stopped leading", "cause", context.Cause(workCtx))

	graceLeft := max(h.Current().GraceUntil.Sub(h.c.clock.Boot()), 0)
	releaseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), graceLeft+leadReleaseTimeout)
	defer cancel()
	if _, err := h.Release(releaseCtx); err != nil {
		log.Warn("forgeyard: the hold has ended uncleanly", "error", err)
	}
	for _, notice := range h.Blocks() {
		log.Warn("forgeyard: the scope is blocked", "notice", notice)
	}
}

// isFailure reports whether err says more than that ctx has ended.
func isFailure(ctx context.Context, err error) bool {
	return err != nil && !errors.Is(err, ctx.Err()) && !errors.Is(err, context.Cause(ctx))
}

// RepeatEvery returns work for Lead that calls pass again and again, with a pause after each call. An error of
// pass is logged. It keeps the lease, so that the next pass can settle a write with an unknown outcome.
func RepeatEvery(pause time.Duration, pass LeadFunc) LeadFunc {
	return func(ctx context.Context, hold *Hold) error {
		for ctx.Err() == nil {
			if err := pass(ctx, hold); isFailure(ctx, err) {
				slog.Warn("forgeyard: a pass has failed", "scope", hold.scope.String(), "error", err)
			}
			_ = clock.Wait(ctx, hold.c.clock, pause) // the loop checks ctx
		}
		return nil
	}
}
