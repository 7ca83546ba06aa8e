package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// errTwoHolders is a broken promise. No busy machine excuses it.
var errTwoHolders = errors.New("the lock does not exclude")

// acquire blocks until the caller holds its lock. The token must grow from holder to holder. It is
// zero if the system has no tokens.
type acquire func(ctx context.Context, caller int) (token uint64, release func(context.Context) error, err error)

// lockWork acquires and releases locks, and checks that each has one holder at a time. The delay of
// pairs is that of acquire and release together. The delay of a queue is that of a hand-on: from the
// call that releases until the next caller has acquired. The delay of acquires leaves out the release.
func lockWork(r row, lock acquire, meters ...meter) *work {
	witnesses := make([]lockObserver, r.callers)
	pair := func(ctx context.Context, caller int, hold time.Duration) (time.Duration, error) {
		w, began := &witnesses[caller], time.Now()
		switch r.kind {
		case queue:
			w = &witnesses[0]
		case cold, acquires: // tokens of different locks have no order
			w = &lockObserver{}
		}
		token, release, err := lock(ctx, caller)
		if err != nil {
			return 0, fmt.Errorf("acquire: %w", err)
		}
		acquired := time.Since(began)
		handOn, err := w.recordAcquire(token, began)
		if err != nil {
			return 0, err
		}
		time.Sleep(hold)
		w.recordRelease()
		if err := release(ctx); err != nil {
			return 0, fmt.Errorf("release: %w", err)
		}
		switch r.kind {
		case queue:
			return handOn, nil
		case acquires:
			return acquired, nil
		}
		return time.Since(began), nil
	}
	return &work{
		meters: meters,
		do:     func(ctx context.Context, caller int) (time.Duration, error) { return pair(ctx, caller, 0) },
		// A holder that stays for a moment meets the second holder, if there is one.
		warm: func(ctx context.Context, caller int) (time.Duration, error) {
			return pair(ctx, caller, time.Millisecond)
		},
	}
}

// lockObserver sees every holder of one lock.
type lockObserver struct {
	mu    sync.Mutex
	held  bool
	token uint64
	left  time.Time
}

// recordAcquire returns how long the caller has waited since the last holder left.
func (w *lockObserver) recordAcquire(token uint64, asked time.Time) (time.Duration, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.held:
		return 0, fmt.Errorf("%w: tokens %d and %d hold it at once", errTwoHolders, w.token, token)
	case token <= w.token && w.token != 0:
		return 0, fmt.Errorf("%w: token %d follows token %d", errTwoHolders, token, w.token)
	}
	w.held, w.token = true, token
	return min(time.Since(asked), time.Since(w.left)), nil
}

func (w *lockObserver) recordRelease() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held, w.left = false, time.Now()
}
