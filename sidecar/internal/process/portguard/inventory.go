package portguard

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// updateTimeout replaces responseTimeout once there is a list, so that an authority that hangs hardly delays a job.
const updateTimeout = time.Second

// inventory is the last list of the authority. It outlasts a restart, after which the authority may be away.
type inventory struct {
	mu        sync.Mutex
	paths     map[string][]string // by scope; nil before the first list. It is never changed in place
	askedAt   boottime.Instant    // when the last query began
	checkedAt boottime.Instant    // askedAt of the last query that has ended; zero: none has
}

// beginQuery records a query, unless the last one is younger than maxAge.
func (inv *inventory) beginQuery(c clock.Clock, maxAge time.Duration) (now boottime.Instant, isDue bool) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	now = c.Boot()
	isFresh := inv.askedAt != 0 && now.Sub(inv.askedAt) < maxAge
	if !isFresh {
		inv.askedAt = now
	}
	return now, !isFresh
}

func (g *Guard) queryInventory(ctx context.Context, timeout time.Duration) (map[string][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return g.cfg.ListDevicePaths(ctx)
}

// refreshInventory asks the authority, unless the last query is younger than maxAge. After a failure the
// former list stays.
func (g *Guard) refreshInventory(ctx context.Context, maxAge time.Duration) {
	inv := &g.inventory
	now, isDue := inv.beginQuery(g.cfg.Clock, maxAge)
	if !isDue {
		return
	}
	timeout := responseTimeout
	inv.mu.Lock()
	if inv.paths != nil {
		timeout = updateTimeout
	}
	inv.mu.Unlock()
	paths, err := g.queryInventory(ctx, timeout)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.checkedAt = max(inv.checkedAt, now)
	switch {
	case err == nil:
		g.setInventoryLocked(paths)
	case inv.paths == nil:
		g.warnOnce("the authority has not listed the ports of devices. Until it does, confined jobs can open all of them, and only the "+
			"processes that were started under a lease delay its release", zap.Error(err))
	}
}

// hadNoPortsLately reports whether a query within the last refreshInterval has left an empty list. An older list
// does not count, because a job that starts without ports never gets covers.
func (g *Guard) hadNoPortsLately() bool {
	inv := &g.inventory
	inv.mu.Lock()
	defer inv.mu.Unlock()
	isEmpty := inv.paths != nil && len(inv.paths) == 0
	isRecent := inv.checkedAt != 0 && g.cfg.Clock.Boot().Sub(inv.checkedAt) < refreshInterval
	return isEmpty && isRecent
}

// refreshForNewRun spares a burst of jobs on a node without ports all queries but one.
func (g *Guard) refreshForNewRun(ctx context.Context) {
	if !g.hadNoPortsLately() {
		g.refreshInventory(ctx, 0)
	}
}

func (g *Guard) setInventoryLocked(paths map[string][]string) {
	former := g.inventory.paths
	g.inventory.paths = paths
	if former != nil && maps.EqualFunc(former, paths, slices.Equal) {
		return
	}
	if err := g.storeJSON(g.inventoryPath(), paths); err != nil {
		g.cfg.Log.Warn("cannot store the ports of devices: after a restart, no port is covered until the authority responds", zap.Error(err))
	}
}

// readStoredInventory returns nil if no list is stored.
func (g *Guard) readStoredInventory() (paths map[string][]string) {
	text, err := os.ReadFile(g.inventoryPath())
	if err != nil || json.Unmarshal(text, &paths) != nil {
		return nil
	}
	return paths
}

func (g *Guard) inventoryPath() string { return filepath.Join(g.cfg.Dir, "devices.json") }

// listDevices returns the paths of each device of this node, or nil if they are not known. The caller may
// change the map.
func (g *Guard) listDevices() map[string][]string {
	g.inventory.mu.Lock()
	listed := g.inventory.paths
	g.inventory.mu.Unlock()
	if listed == nil {
		return nil
	}
	held := map[string][]string{}
	if g.hasRecords() {
		for _, h := range g.cfg.Holds.View().Holds {
			if paths := h.Term.Grant.Labels.Paths(); len(paths) > 0 {
				held[h.Term.Scope.String()] = paths
			}
		}
	}
	return mergeHeldDevices(listed, held)
}

// hasRecords is false on a node whose jobs have had no port, which need not go through its holds.
func (g *Guard) hasRecords() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.records) > 0
}

// mergeHeldDevices gives each held device the paths of its grant. If such a device was renamed, its new entry must
// not make its port look shared.
func mergeHeldDevices(listed, held map[string][]string) map[string][]string {
	var ofRenamed []string
	for device, paths := range held {
		if listed[device] == nil {
			ofRenamed = append(ofRenamed, paths...)
		}
	}
	merged := map[string][]string{}
	for device, paths := range listed {
		merged[device] = slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return slices.Contains(ofRenamed, path) })
	}
	maps.Copy(merged, held)
	return merged
}
