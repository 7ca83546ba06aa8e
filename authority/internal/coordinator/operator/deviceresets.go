package operator

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/store"
)

// showResetsUnderJobLeases shows a held device as resetting if its job has finished, and its node runs the hook
// before the release. Only the sidecar knows that, so the device stays held if it does not respond in time.
func (c *Coordinator) showResetsUnderJobLeases(ctx context.Context, rows []Device) {
	var nodes []connections.Node
	isAsked, byLease := map[string]bool{}, map[string]*Device{}
	for i, row := range rows {
		if row.State != DeviceHeld || len(row.Leases) != 1 || row.Leases[0].Session == "" {
			continue
		}
		l := row.Leases[0]
		byLease[l.ID] = &rows[i]
		node := connections.Node{Name: l.Node, Tenants: []string{l.Scope.Tenant()}}
		if key := store.NodeKey(node.Name, node.Tenants); !isAsked[key] {
			nodes, isAsked[key] = append(nodes, node), true
		}
	}
	if len(nodes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sidecarQueryTimeout)
	defer cancel()
	reports, _ := c.cfg.Connections.Inspect(ctx, nodes, connections.Question{})
	for _, report := range reports {
		for _, h := range report.Holds {
			if row := byLease[h.Lease]; row != nil && h.State == StateCleaning {
				l := row.Leases[0]
				row.State, row.Reason = DeviceResetting, "node "+l.Node+" is resetting it after "+l.Holder.String()
			}
		}
	}
}
