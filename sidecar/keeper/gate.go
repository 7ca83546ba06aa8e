package keeper

import (
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// applyGateWork publishes first, and only then cuts and checks what is in flight (FC-103).
func (k *Keeper) applyGateWork(w *node.Work) {
	g := k.cfg.Gate
	g.Publish(w.Publish...)
	if w.Trust != nil {
		g.Trust(*w.Trust)
	}
	for _, key := range w.Cut {
		g.Cut(key)
	}
	if g, ok := g.(suspender); ok {
		for _, key := range w.Suspend {
			g.Suspend(key)
		}
	}
	for _, key := range w.Drain {
		k.drainHold(key)
	}
	for _, key := range w.Forget {
		g.Forget(key)
		delete(k.unstored, key)
	}
}

func (k *Keeper) drainHold(key ownership.Key) {
	k.cfg.Gate.HangUp(key)
	if k.cfg.Gate.InFlight(key) == 0 {
		k.readyEvents = append(k.readyEvents, node.Drained{Hold: key})
		return
	}
	idle := k.cfg.Gate.Idle(key)
	go func() {
		select {
		case <-idle:
			k.postEvent(node.Drained{Hold: key})
		case <-k.stopped:
		}
	}()
}
