package guard

import (
	"context"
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

// writer is a write under one lease that runs or waits.
type writer struct {
	epoch     epoch.Epoch
	overtaken func()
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
	if t.holder != nil && slices.ContainsFunc(t.writers, func(w *writer) bool { return w.epoch > t.holder.epoch }) {
		t.holder.overtaken()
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
