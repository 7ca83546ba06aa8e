package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/boottime"
)

// errClockStepNotStored stops a write at a time of the store's clock of which other replicas may know
// nothing. If the step is undone before their next reading, they would treat its deadlines as long expired.
var errClockStepNotStored = errors.New("engine: the store's clock was stepped")

// clockSteps is what a replica knows of store.ClockSteps.
type clockSteps struct {
	count        int64 // in the store, at the last reading
	seen, stored int   // by this replica
}

// observeClockLocked compares a reading of the store's clock with the earlier ones.
func (e *Engine) observeClockLocked(r storeclock.Reading) (cause storeclock.Cause) {
	h := &e.history
	h.watch, cause = h.watch.Observe(r)
	if cause == storeclock.Stepped {
		h.steps.seen++
	}
	return cause
}

// observeClockStepsLocked begins an expiry pause if another replica has counted a step. Any difference
// counts, because a restore lowers the count.
func (e *Engine) observeClockStepsLocked(count int64, at boottime.Instant) {
	h := &e.history
	if count == h.steps.count {
		return
	}
	cause := storeclock.Stepped
	if h.cause == cause && at.Before(h.until) {
		cause = storeclock.NoCause // replicas that see one step all count it
	}
	h.steps.count = count
	h.watch = h.watch.PauseForStep(at)
	e.recordPauseLocked(cause)
}

func (e *Engine) checkClockStepsStoredLocked() error {
	_, storesSteps := e.store.(store.ClockSteps)
	if storesSteps && e.history.steps.stored < e.history.steps.seen {
		return errClockStepNotStored
	}
	return nil
}

// storeClockStep counts in the store the steps that this replica has seen since it last did so.
func (e *Engine) storeClockStep(ctx context.Context) error {
	h := &e.history
	h.mu.Lock()
	seen := h.steps.seen
	pending := e.checkClockStepsStoredLocked() != nil
	h.mu.Unlock()
	if !pending {
		return nil
	}
	count, err := e.store.(store.ClockSteps).CountClockStep(ctx)
	if err != nil {
		return fmt.Errorf("store a step of the store's clock: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps.stored = max(h.steps.stored, seen)
	if count == h.steps.count+1 { // this replica has paused for its own step already
		h.steps.count = count
	}
	return nil
}

// earliestRenewalTime returns lease.Beat.NotBefore. It first stores the steps that this time includes.
func (e *Engine) earliestRenewalTime(ctx context.Context) (time.Time, error) {
	e.history.mu.Lock()
	earliest := e.history.watch.EarliestWithoutStep(e.opts.Clock.Boot())
	e.history.mu.Unlock()
	return earliest, e.storeClockStep(ctx)
}

// recentStep is longer than what a short data loss can lose, together with the time until it is declared.
const recentStep = time.Hour

// wasClockSteppedLately reports whether a stored history that ends minutes ago can have sessions from before a step.
func (e *Engine) wasClockSteppedLately() bool {
	h := &e.history
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.steppedAt != 0 && e.opts.Clock.Boot().Sub(h.steppedAt) < h.longest+recentStep
}
