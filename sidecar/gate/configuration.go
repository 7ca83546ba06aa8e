package gate

import (
	"sync"
	"sync/atomic"

	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// configurations lets each lease keep the configuration of its grant. Only holds refer to a former one, so it
// is freed with the last of them.
type configurations struct {
	mu      sync.Mutex // orders a grant and a change
	present atomic.Pointer[configuration]
}

type configuration struct {
	value   any
	isFirst bool // no hold has another one
}

// ConfiguredHold is a granted hold with the configuration that it keeps.
type ConfiguredHold struct {
	Term          ownership.Term
	Configuration any
}

// Configure sets the configuration of the leases that are granted from now on. The gate does not look into it.
// Nothing changes if accept fails. No lease is granted while accept runs, so it must not block. It may be nil.
func (g *Gate) Configure(next any, accept func([]ConfiguredHold) error) error {
	g.configs.mu.Lock()
	defer g.configs.mu.Unlock()
	if accept != nil {
		if err := accept(g.ListConfiguredHolds()); err != nil {
			return err
		}
	}
	g.configs.present.Store(&configuration{value: next, isFirst: g.configs.present.Load() == nil})
	return nil
}

// Configuration returns that of a hold's grant, or the present one if there is no such grant. It is nil before
// Configure.
func (g *Gate) Configuration(key ownership.Key) any {
	present := g.configs.present.Load()
	if present == nil {
		return nil
	}
	if present.isFirst {
		return present.value
	}
	if h := g.findHold(key); h != nil {
		if own := h.config.Load(); own != nil {
			return own.value
		}
	}
	return present.value
}

// ListConfiguredHolds returns the holds that keep a configuration.
func (g *Gate) ListConfiguredHolds() []ConfiguredHold {
	var out []ConfiguredHold
	for _, found := range g.holds.Range {
		h := found.(*hold)
		t, isKnown := g.currentTerm(h)
		if own := h.config.Load(); isKnown && own != nil {
			out = append(out, ConfiguredHold{Term: t, Configuration: own.value})
		}
	}
	return out
}

// storeEntry gives a hold its configuration with its grant. Holds that share a lease share that too.
func (g *Gate) storeEntry(h *hold, e *node.Entry) {
	lease := h.counter.Load()
	isGranted := lease != nil && (e.Term.State.IsHeld() || e.Restored)
	if !isGranted || h.config.Load() != nil {
		h.entry.Store(e)
		return
	}
	g.configs.mu.Lock()
	defer g.configs.mu.Unlock()
	if lease.config == nil {
		lease.config = g.configs.present.Load()
	}
	h.config.Store(lease.config)
	h.entry.Store(e)
}
