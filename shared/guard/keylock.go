package guard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// keyLock orders the writes under one key. A write joins the queues of all its keys in one step, and waits
// only for writes that arrived before it. So no write starves or deadlocks.
type keyLock struct {
	// queue has the writes that run or wait, in the order of arrival. Their epochs never decrease.
	// Guard.mu protects it.
	queue []*writer
	// markMu is held while the mark is compared and stored, because several writes can share the key.
	markMu sync.Mutex
}

// writer is a write that runs or waits.
type writer struct {
	keys     []Key // sorted
	marks    map[Key]Mark
	isFirst  map[Key]bool // the keys of its first token
	locks    []*keyLock   // one for each of keys
	overtake func(*StaleError)
	done     chan struct{} // closed when it has left the queues
}

func newWriter(first Token, marks map[Key]Mark) *writer {
	w := &writer{
		keys:    slices.SortedFunc(maps.Keys(marks), Key.compare),
		marks:   marks,
		isFirst: map[Key]bool{},
		done:    make(chan struct{}),
	}
	for _, k := range first.Keys {
		w.isFirst[k] = true
	}
	return w
}

// mayShare reports whether two writes under k may run at the same time.
func (w *writer) mayShare(k Key, other *writer) bool {
	isFirstOfBoth := w.isFirst[k] && other.isFirst[k]
	return w.marks[k] == other.marks[k] && !isFirstOfBoth
}

// hasFirstTokenOf reports whether w belongs to the job of an older write, which still has its first lease.
func (w *writer) hasFirstTokenOf(older *writer) bool {
	for k := range older.isFirst {
		if w.marks[k] != older.marks[k] {
			return false
		}
	}
	return len(older.isFirst) > 0
}

// compareEpochs returns nil unless other has a higher epoch under k.
func (w *writer) compareEpochs(k Key, other *writer) *StaleError {
	offered, seen := w.marks[k].Epoch, other.marks[k].Epoch
	if offered >= seen {
		return nil
	}
	return &StaleError{Key: k, Seen: seen, Offered: offered}
}

// lockKeys blocks until w may run, and returns what Hold does. A write that is overtaken under one key stops
// waiting for the others, or the newer holder would wait for the writes of a scope that it does not have.
func (g *Guard) lockKeys(ctx context.Context, w *writer) (held context.Context, leave func(), err error) {
	held, end := context.WithCancelCause(ctx)
	waiting, stopWaiting := context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	w.overtake = func(stale *StaleError) {
		stopWaiting(stale)
		end(ErrOvertaken)
	}
	if err := g.addWriter(w); err != nil {
		end(nil)
		return nil, nil, err
	}
	leave = func() {
		g.removeWriter(w)
		end(nil)
	}
	for _, k := range w.keys {
		if err := g.waitForKey(waiting, k, w); err != nil {
			leave()
			return nil, nil, err
		}
	}
	return held, leave, nil
}

// addWriter refuses a write that arrives after a newer one, because it would only delay those behind it.
func (g *Guard) addWriter(w *writer) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range w.keys {
		if l := g.busy[k]; l != nil {
			newest := l.queue[len(l.queue)-1]
			if stale := w.compareEpochs(k, newest); stale != nil {
				return stale
			}
		}
	}
	for _, k := range w.keys {
		l := g.busy[k]
		if l == nil {
			l = &keyLock{}
			g.busy[k] = l
		}
		l.cancelOlderWriters(k, w)
		l.queue = append(l.queue, w)
		w.locks = append(w.locks, l)
	}
	return nil
}

// cancelOlderWriters cancels the writes of former holders, which may be paused in the middle of a request.
func (l *keyLock) cancelOlderWriters(k Key, w *writer) {
	for _, earlier := range l.queue {
		stale := earlier.compareEpochs(k, w)
		if stale == nil {
			return
		}
		if !w.hasFirstTokenOf(earlier) {
			earlier.overtake(stale)
		}
	}
}

func (g *Guard) waitForKey(ctx context.Context, k Key, w *writer) error {
	for {
		blocker := g.findBlocker(k, w)
		if blocker == nil {
			return nil
		}
		select {
		case <-blocker.done:
		case <-ctx.Done():
		}
		if cause := context.Cause(ctx); errors.Is(cause, ErrStale) {
			return cause
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("wait for %s: %w", k, err)
		}
	}
}

// findBlocker returns a write that w must wait for, or nil. It takes the nearest, so that the end of one write
// does not wake the whole queue.
func (g *Guard) findBlocker(k Key, w *writer) *writer {
	g.mu.Lock()
	defer g.mu.Unlock()
	queue := g.busy[k].queue
	ahead := queue[:slices.Index(queue, w)]
	for _, earlier := range slices.Backward(ahead) {
		if !w.mayShare(k, earlier) {
			return earlier
		}
	}
	return nil
}

func (g *Guard) removeWriter(w *writer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range w.keys {
		l := g.busy[k]
		l.queue = slices.DeleteFunc(l.queue, func(other *writer) bool { return other == w })
		if len(l.queue) == 0 {
			delete(g.busy, k)
		}
	}
	close(w.done)
}
