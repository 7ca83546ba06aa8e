package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/e2e/history"
	"github.com/forgeyard/concurrency/e2e/promise"
)

// watchHistory judges the history while a run goes on. The context that it returns ends at the first
// violation, or with stop.
func (w *world) watchHistory(ctx context.Context) (run context.Context, stop func()) {
	run, stop = context.WithCancel(ctx)
	go func() {
		tick := time.NewTicker(500 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-run.Done():
				return
			case <-tick.C:
				if len(w.history.Audit()) > 0 {
					stop()
				}
			}
		}
	}()
	return run, stop
}

// waitForGrants waits until each scope was granted once more. It returns those that were not within
// the limit, and how long it took.
func (w *world) waitForGrants(ctx context.Context, limit time.Duration) (missing []string, took time.Duration) {
	from := w.history.At(time.Now())
	for {
		newest := map[string]time.Duration{}
		for _, g := range w.history.Grants() {
			newest[g.Scope] = g.Returned
		}
		missing = slices.DeleteFunc(slices.Clone(scopes), func(s string) bool { return newest[s] > from })
		took = w.history.At(time.Now()) - from
		if len(missing) == 0 || took > limit || ctx.Err() != nil {
			return missing, took
		}
		sleep(ctx, 100*time.Millisecond)
	}
}

// beforeFaults proves that the system works before the first fault: each scope changes its owner.
func (w *world) beforeFaults(ctx context.Context, t *testing.T) {
	for range 2 {
		missing, took := w.waitForGrants(ctx, 30*time.Second)
		if len(missing) > 0 && ctx.Err() == nil {
			promise.Kept(t, fmt.Errorf("I9: there was no fault yet, and within %s nobody was granted %v again\n%s",
				took.Round(time.Second), missing, w.history.Story(history.Violation{Rule: "I9", Scope: missing[0], Detail: "its last owners"})))
		}
	}
}

// describeViolations joins what the violations are about; a few are enough.
func (w *world) describeViolations(violations []history.Violation) error {
	var all []error
	for _, v := range violations[:min(len(violations), 3)] {
		all = append(all, errors.New(w.history.Story(v)))
	}
	return errors.Join(all...)
}
