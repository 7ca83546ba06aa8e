package saga

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/client"
)

// Held is everything that was taken together.
type Held struct {
	holds map[Place]*client.Hold
	ctx   context.Context
	lose  context.CancelCauseFunc
}

func newHeld(values context.Context, parts map[Place]*part) *Held {
	ctx, lose := context.WithCancelCause(context.WithoutCancel(values))
	h := &Held{holds: map[Place]*client.Hold{}, ctx: ctx, lose: lose}
	for place, p := range parts {
		h.holds[place] = p.hold
		context.AfterFunc(p.hold.Context(), func() {
			lose(fmt.Errorf("%s: %w", place, context.Cause(p.hold.Context())))
		})
	}
	return h
}

// Of returns the hold of one place, with its token and base URLs.
func (h *Held) Of(p Place) (*client.Hold, error) {
	hold := h.holds[p]
	if hold == nil {
		return nil, fmt.Errorf("%s was not taken", p)
	}
	return hold, nil
}

// Context ends when any part is lost. Its cause names the place and is the cause
// of that hold, such as a *client.LostError, unless everything was released. The
// other parts stay held until Release. It has the values of the context of Acquire,
// but neither its deadline nor its cancellation.
func (h *Held) Context() context.Context { return h.ctx }

// ReleaseChecked is another name for Release.
func (h *Held) ReleaseChecked(ctx context.Context) (unknown int, err error) { return h.Release(ctx) }

// Release releases everything that is still held, in parallel, and returns how many effects have an unknown
// outcome. Its errors name the places. They include a *client.LostError for each place that was lost before.
func (h *Held) Release(ctx context.Context) (unknown int, err error) {
	h.lose(nil)
	var (
		all  sync.WaitGroup
		mu   sync.Mutex
		errs []error
	)
	for place, hold := range h.holds {
		all.Go(func() {
			n, err := releaseUnlessLost(ctx, hold)
			mu.Lock()
			defer mu.Unlock()
			unknown += n
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", place, err))
			}
		})
	}
	all.Wait()
	return unknown, errors.Join(errs...)
}

// releaseUnlessLost returns a known loss at once, because there is nothing to release.
func releaseUnlessLost(ctx context.Context, hold *client.Hold) (unknown int, err error) {
	if lost := hold.LostBeforeRelease(); lost != nil {
		return 0, lost
	}
	return hold.Release(ctx)
}
