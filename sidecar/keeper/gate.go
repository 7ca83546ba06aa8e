package keeper

import (
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// forGate publishes, and only then cuts and looks at what is in flight (FC-103).
func (k *Keeper) forGate(w *node.Work) {
	g := k.cfg.Gate
	g.Publish(w.Publish...)
	if w.Trust != nil {
		g.Trust(*w.Trust)
	}
	for _, key := range w.Cut {
		g.Cut(key)
	}
	for _, key := range w.Drain {
		k.drain(key)
	}
	for _, key := range w.Forget {
		g.Forget(key)
		delete(k.unstored, key)
	}
}

func (k *Keeper) drain(key ownership.Key) {
	k.cfg.Gate.HangUp(key)
	if k.cfg.Gate.InFlight(key) == 0 {
		k.answers = append(k.answers, node.Drained{Hold: key})
		return
	}
	idle := k.cfg.Gate.Idle(key)
	go func() {
		select {
		case <-idle:
			k.tell(node.Drained{Hold: key})
		case <-k.stopped:
		}
	}()
}
