package operator

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
)

// addMissingPorts sets Device.MissingPorts from the health reports. It reads nothing if no device has a port.
func (c *Coordinator) addMissingPorts(ctx context.Context, rows []Device) error {
	hasPorts := slices.ContainsFunc(rows, func(d Device) bool { return len(d.Labels.Paths()) > 0 })
	if !hasPorts {
		return nil
	}
	nodes, err := c.readLiveNodes(ctx)
	if err != nil {
		return err
	}
	isReported := map[string]bool{}
	for _, n := range nodes {
		for _, path := range n.Health.MissingPorts {
			isReported[path] = true
		}
	}
	for i := range rows {
		row := &rows[i]
		for _, path := range row.Labels.Paths() {
			if isReported[path] && c.isPortMissing(nodes, row.Device, path) {
				row.MissingPorts = append(row.MissingPorts, path)
			}
		}
	}
	return nil
}

// isPortMissing reports whether some of the nodes may hold the device, and all of those miss the path.
func (c *Coordinator) isPortMissing(nodes []store.Node, d *inventory.Device, path string) bool {
	rules := c.core.DeviceRules()
	isMissing := false
	for _, n := range nodes {
		mayHold := access.NodeOf(n.Tenants, d.Scope.Tenant()) && rules.CheckNode(n.Name, d) == nil
		if !mayHold {
			continue
		}
		if !slices.Contains(n.Health.MissingPorts, path) {
			return false
		}
		isMissing = true
	}
	return isMissing
}

// readLiveNodes returns the nodes whose sessions have not expired.
func (c *Coordinator) readLiveNodes(ctx context.Context) ([]store.Node, error) {
	sessions, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return nil, err
	}
	rules := c.Facts()
	isAlive := map[string]bool{}
	for _, s := range sessions {
		if rules.AppearsAlive(s) {
			isAlive[store.NodeKey(s.Node, s.Tenants)] = true
		}
	}
	nodes, err := c.cfg.Store.Nodes(ctx)
	return slices.DeleteFunc(nodes, func(n store.Node) bool { return !isAlive[store.NodeKey(n.Name, n.Tenants)] }), err
}
