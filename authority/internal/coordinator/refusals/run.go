package refusals

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
)

// Run stores what is noted and deletes old records, until ctx is done.
func (r *Recorder) Run(ctx context.Context) {
	defer r.runWithTimeout(context.WithoutCancel(ctx), finalWriteTimeout, r.Flush)
	prune := r.cfg.Clock.NewTimer(pruneEvery)
	defer prune.Stop()
	for pause := time.Duration(0); clock.Wait(ctx, r.cfg.Clock, pause) == nil; {
		select {
		case <-ctx.Done():
			return
		case <-r.noted:
		case <-prune.C():
			r.runWithTimeout(ctx, writeTimeout, r.Prune)
			prune.Reset(pruneEvery)
		}
		pause = WriteEvery
		if !r.runWithTimeout(ctx, writeTimeout, r.Flush) {
			pause = writeRetryDelay
			r.wakeWriter()
		}
		r.logDropsAndPrune(ctx)
	}
}

// logDropsAndPrune logs what was dropped, and prunes after many writes.
func (r *Recorder) logDropsAndPrune(ctx context.Context) {
	r.mu.Lock()
	dropped, due := r.dropped, r.unpruned >= pruneAfter
	r.dropped = 0
	if due {
		r.unpruned = 0
	}
	r.mu.Unlock()
	if dropped > 0 {
		r.cfg.Log.Warn("refusals were not recorded: too many waited to be stored", zap.Int("refusals", dropped))
	}
	if due {
		r.runWithTimeout(ctx, writeTimeout, r.Prune)
	}
}

// Prune deletes the records whose retention has ended, and the oldest ones beyond MaxStored.
func (r *Recorder) Prune(ctx context.Context) error {
	before := r.cfg.Now().Add(-min(r.cfg.Retention, Longest))
	for {
		if more, err := r.cfg.Store.PruneRefusals(ctx, before, MaxStored, 4*rowsPerWrite); err != nil || !more {
			return err
		}
	}
}

// runWithTimeout runs one piece of work, and reports whether it has succeeded.
func (r *Recorder) runWithTimeout(ctx context.Context, timeout time.Duration, work func(context.Context) error) bool {
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := work(bounded)
	if err != nil && ctx.Err() == nil {
		r.cfg.Log.Warn("keep the records of refusals", zap.Error(err))
	}
	return err == nil
}
