package once

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/idempotency"
)

// recheckInterval is the time after which a waiter asks again without a hint. A hint can be lost, and
// the authority notices a lost executor only when it is asked.
const recheckInterval = 5 * time.Second

// Await is Inspect, but blocks for up to wait while the request is running. Errors as of Begin.
func (a *Attempts) Await(ctx context.Context, n idempotency.Name, d idempotency.Digest, wait time.Duration) (idempotency.Answer, error) {
	if err := n.Check(); err != nil {
		return idempotency.Answer{}, err
	}
	until := a.cfg.Clock.Boot().Add(wait)
	woken, leave := a.waiters.addWaiter(n.ID()) // before the request, because the hint can overtake its response
	defer leave()
	for {
		answer, err := a.watchKey(ctx, idempotency.Caller{Name: n, Digest: d})
		left := until.Sub(a.cfg.Clock.Boot())
		if err != nil || answer.Code != idempotency.Running || left <= 0 {
			return answer, err
		}
		if err := a.awaitHint(ctx, woken, min(left, recheckInterval)); err != nil {
			return idempotency.Answer{}, err
		}
	}
}

func (a *Attempts) watchKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	ctx, giveUp := context.WithTimeout(ctx, a.cfg.Timeout)
	defer giveUp()
	return a.cfg.Authority.WatchKey(ctx, r)
}

// awaitHint also returns nil after the timeout.
func (a *Attempts) awaitHint(ctx context.Context, woken <-chan struct{}, timeout time.Duration) error {
	timer := a.cfg.Clock.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-woken:
	case <-timer.C():
	case <-ctx.Done():
	}
	return ctx.Err()
}

// WakeWaiters makes each Await for a key ask the authority now. It never blocks.
func (a *Attempts) WakeWaiters(id idempotency.ID) { a.waiters.sendHint(id) }

// WakeAllWaiters makes each Await ask the authority now. It never blocks. Call it for each new connection,
// because a watch exists only in the memory of one replica, and a hint to a closed connection is lost.
func (a *Attempts) WakeAllWaiters() {
	for _, id := range a.waiters.listKeys() {
		a.waiters.sendHint(id)
	}
}

// waiters has one channel for each running Await. A channel keeps one hint.
type waiters struct {
	mu    sync.Mutex
	byKey map[idempotency.ID]map[chan struct{}]bool
}

func (w *waiters) addWaiter(id idempotency.ID) (woken <-chan struct{}, leave func()) {
	hints := make(chan struct{}, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byKey == nil {
		w.byKey = map[idempotency.ID]map[chan struct{}]bool{}
	}
	if w.byKey[id] == nil {
		w.byKey[id] = map[chan struct{}]bool{}
	}
	w.byKey[id][hints] = true
	return hints, func() { w.removeWaiter(id, hints) }
}

func (w *waiters) removeWaiter(id idempotency.ID, hints chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byKey[id], hints)
	if len(w.byKey[id]) == 0 {
		delete(w.byKey, id)
	}
}

func (w *waiters) listKeys() []idempotency.ID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.byKey))
}

func (w *waiters) sendHint(id idempotency.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for hints := range w.byKey[id] {
		select {
		case hints <- struct{}{}:
		default:
		}
	}
}
