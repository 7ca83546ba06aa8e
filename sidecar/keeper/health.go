package keeper

import "github.com/forgeyard/concurrency/sidecar/node"

// readStepTime reads the clocks for a step. A step that is later than planned shows that the process
// was paused.
func (k *Keeper) readStepTime() node.Moment {
	m := readClocks(k.cfg.Clock)
	m.Delayed = k.cfg.Health.Woke(k.planned, m.Boot)
	k.stepped = m.Boot
	return m
}

// updateHealth passes a new trust to the monitor, and notes when the next step is due.
func (k *Keeper) updateHealth(w *node.Work) {
	if w.Trust != nil {
		k.cfg.Health.Trusted(*w.Trust, w.SessionEnded, k.stepped)
	}
	if k.planned = k.stepped.Add(k.cfg.Budget.Interval); w.Wake != 0 {
		k.planned = max(min(k.planned, w.Wake), k.stepped)
	}
}
