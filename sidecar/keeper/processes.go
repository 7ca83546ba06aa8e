package keeper

import (
	"context"
	"slices"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// hooks are the reset hooks that run.
type hooks struct {
	running sync.WaitGroup
	stop    map[ownership.Key]context.CancelFunc
}

func (k *Keeper) forProcesses(w *node.Work) {
	for _, t := range w.Reset {
		k.reset(t)
	}
	for _, key := range w.Interrupt {
		k.hooks.stop[key]()
	}
	for _, p := range w.Probe {
		if !slices.ContainsFunc(p.Processes, k.alive) {
			k.answers = append(k.answers, node.Exited{Hold: p.Hold})
		}
	}
}

func (k *Keeper) reset(t ownership.Term) {
	ctx, stop := context.WithCancel(k.session)
	k.hooks.stop[t.Key] = stop
	k.hooks.running.Go(func() {
		defer stop()
		ended := node.ResetEnded{Hold: t.Key, Reset: k.cfg.Cleaner.Clean(ctx, t)}
		k.post(func() {
			k.step(ended)
			delete(k.hooks.stop, t.Key)
		})
	})
}

func (k *Keeper) alive(b node.Binding) bool { return b.PID != 0 && k.cfg.Alive(b.PID, b.StartTime) }

// running finds the callers of stored holds that still run, and what those with work have started.
func (k *Keeper) running(holds []node.HoldRecord) map[node.Binding][]node.Binding {
	out := map[node.Binding][]node.Binding{}
	for _, h := range holds {
		if _, known := out[h.Binding]; known || !k.alive(h.Binding) {
			continue
		}
		if out[h.Binding] = nil; h.Binding.Work != "" {
			out[h.Binding] = k.cfg.Children(h.Binding.PID)
		}
	}
	return out
}
