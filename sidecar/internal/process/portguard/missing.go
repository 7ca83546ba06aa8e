package portguard

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/sidecar/internal/process/ports"
)

// idleRefreshInterval is how soon a node without jobs learns of a changed inventory.
const idleRefreshInterval = time.Minute

// ListMissing returns the first paths in the labels of this node's devices that lead to nothing, sorted. It can
// block, because it asks the authority if no job has done that lately.
func (g *Guard) ListMissing(ctx context.Context) (missing []string) {
	g.refreshIdleInventory(ctx)
	for _, paths := range g.listDevices() {
		for _, path := range paths {
			if ports.IsAbsent(path) {
				missing = append(missing, path)
			}
		}
	}
	slices.Sort(missing)
	missing = slices.Compact(missing)
	return missing[:min(len(missing), nodehealth.MaxMissingPorts)]
}

// refreshIdleInventory leaves checkedAt as it is, so a new run still asks for itself. A node that never had a
// port stores nothing.
func (g *Guard) refreshIdleInventory(ctx context.Context) {
	inv := &g.inventory
	now, isDue := inv.beginQuery(g.cfg.Clock, idleRefreshInterval)
	if !isDue {
		return
	}
	paths, err := g.queryInventory(ctx, responseTimeout)
	if err != nil {
		return
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	isLatest := inv.askedAt == now
	hasOrHadPorts := len(paths) > 0 || len(inv.paths) > 0
	if isLatest && hasOrHadPorts {
		g.setInventoryLocked(paths)
	}
}
