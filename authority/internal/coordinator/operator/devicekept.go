package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// showKeptDevices shows a free device as kept, if a request that needs more than it is served first.
func (c *Coordinator) showKeptDevices(ctx context.Context, inv *inventory.Inventory, view View, queues map[scope.Scope][]waitqueue.Waiter, rows []Device) error {
	now := c.StoreNow()
	lines := map[scope.Scope]*inventory.Line{}
	for i := range rows {
		row := &rows[i]
		if row.State != DeviceFree {
			continue
		}
		if set := findBlockingSet(queues[row.Scope], row.Scope, now); set != nil {
			row.State = DeviceKept
			row.Reason = set.Holder.String() + " is served first, and waits for other scopes too"
			continue
		}
		queue := inv.QueueOf(row.Device)
		if _, isRead := lines[queue]; !isRead {
			line, err := c.readDeviceLine(ctx, inv, queue, queues[queue])
			if err != nil {
				return fmt.Errorf("find the devices that are set aside in %s: %w", queue, err)
			}
			lines[queue] = line
		}
		w, isSetAside := lines[queue].SetAsideFor(row.Device)
		if !isSetAside {
			continue
		}
		job := "an earlier job"
		if view.Reads(queue) {
			job = w.Holder.String()
		}
		row.State = DeviceKept
		row.Reason = job + " starts next, and waits for another device"
		row.keptFor = w.ID
	}
	return nil
}

// readDeviceLine returns nil unless a request waits for several devices. What is set aside depends on devices
// that the caller has not selected, so it then reads all of the tenant.
func (c *Coordinator) readDeviceLine(ctx context.Context, inv *inventory.Inventory, queue scope.Scope, waiters []waitqueue.Waiter) (*inventory.Line, error) {
	if !slices.ContainsFunc(waiters, waitqueue.Waiter.AsksForSeveralDevices) {
		return nil, nil
	}
	return c.cfg.Engine.ReadDeviceLine(ctx, inv, queue)
}
