package guard

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// keyLock is the right to compare and write under one key.
type keyLock struct {
	free    chan struct{} // holds one token while nobody writes
	writers []*writer     // who has it, and who waits
	holder  *writer       // who has it
}

// writer is a write under one key that runs or waits.
type writer struct {
	epoch     epoch.Epoch
	overtaken func(newer epoch.Epoch)
}

// lockKeys locks the keys in their order, and returns what Hold does. A write that is overtaken under one key
// stops waiting for the others, or the newer holder would wait for the writes of a scope that it does not have.
func (g *Guard) lockKeys(ctx context.Context, keys []Key, offered map[Key]Mark) (held context.Context, leave func(), err error) {
	held, end := context.WithCancelCause(ctx)
	waiting, stopWaiting := context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	var taken []func()
	leave = func() {
		for _, unlock := range slices.Backward(taken) {
			unlock()
		}
		end(nil)
	}
	for _, k := range keys {
		w := &writer{epoch: offered[k].Epoch}
		w.overtaken = func(newer epoch.Epoch) {
			stopWaiting(&StaleError{Key: k, Seen: newer, Offered: w.epoch})
			end(ErrOvertaken)
		}
		unlock, err := g.lockKey(waiting, k, w)
		if err != nil {
			leave()
			return nil, nil, err
		}
		taken = append(taken, unlock)
	}
	return held, leave, nil
}

// lockKey blocks until w is the only writer under one key. If an older holder is writing, its
// context is cancelled at once, because it may be paused in the middle of its request.
func (g *Guard) lockKey(ctx context.Context, k Key, w *writer) (unlock func(), err error) {
	t := g.addWriter(k, w)
	select {
	case <-t.free:
		g.setLockHolder(t, w)
		return func() {
			g.setLockHolder(t, nil)
			t.free <- struct{}{}
			g.removeWriter(k, t, w)
		}, nil
	case <-ctx.Done():
		g.removeWriter(k, t, w)
		if cause := context.Cause(ctx); errors.Is(cause, ErrStale) {
			return nil, cause
		}
		return nil, fmt.Errorf("wait for %s: %w", k, ctx.Err())
	}
}

func (g *Guard) addWriter(k Key, w *writer) *keyLock {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.busy[k]
	if t == nil {
		t = &keyLock{free: make(chan struct{}, 1)}
		t.free <- struct{}{}
		g.busy[k] = t
	}
	t.writers = append(t.writers, w)
	t.cancelOutdatedWriter()
	return t
}

func (g *Guard) setLockHolder(t *keyLock, w *writer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t.holder = w
	t.cancelOutdatedWriter()
}

// cancelOutdatedWriter cancels the present writer when a newer holder waits.
func (t *keyLock) cancelOutdatedWriter() {
	if t.holder == nil {
		return
	}
	for _, w := range t.writers {
		if w.epoch > t.holder.epoch {
			t.holder.overtaken(w.epoch)
			return
		}
	}
}

func (g *Guard) removeWriter(k Key, t *keyLock, w *writer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t.writers = slices.DeleteFunc(t.writers, func(other *writer) bool { return other == w })
	if len(t.writers) == 0 {
		delete(g.busy, k)
	}
}
