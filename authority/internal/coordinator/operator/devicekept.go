package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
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
		if lines[queue] == nil {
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
		row.Reason = job + " starts next, and waits for another device; until then only a job that names this one gets it"
		row.keptFor = w.ID
	}
	return nil
}

// readDeviceLine passes over the waiters of a queue as a recheck does. The result depends on devices that the
// caller has not selected, so it reads all of the tenant, but only if a request waits for several.
func (c *Coordinator) readDeviceLine(ctx context.Context, inv *inventory.Inventory, queue scope.Scope, waiters []waitqueue.Waiter) (*inventory.Line, error) {
	rules := c.core.DeviceRules()
	needsSeveral := func(w waitqueue.Waiter) bool { return len(w.Devices) > 1 && w.Parked == "" }
	if !slices.ContainsFunc(waiters, needsSeveral) {
		return inventory.NewLine(inv, rules, nil), nil
	}
	pool, err := c.readDevicePool(ctx, inv, queue)
	if err != nil {
		return nil, err
	}
	line := inventory.NewLine(inv, rules, pool.mayExpect)
	offer := inventory.NewOffer(pool.free)
	assigned := map[*inventory.Device]bool{}
	for _, w := range waiters {
		if w.Parked != "" || !w.AsksForDevices() {
			continue
		}
		choice := inventory.Match(w.Devices, offer, func(d *inventory.Device) bool {
			isLeft := !assigned[d] && line.MayTake(w, d)
			return isLeft && rules.MayUse(w, d) && pool.mayExpect(w, d)
		})
		if !choice.IsComplete() {
			line.Add(w, choice)
			continue
		}
		for _, d := range choice {
			assigned[d] = true
		}
	}
	return line, nil
}

// devicePool is the state of all devices of one queue.
type devicePool struct {
	free           []*inventory.Device // the least recently used first
	isOutOfService map[*inventory.Device]bool
	byName         map[scope.Scope][]waitqueue.Waiter
}

func (c *Coordinator) readDevicePool(ctx context.Context, inv *inventory.Inventory, queue scope.Scope) (devicePool, error) {
	of := store.Selection{}.And(queue.Tenant() + "/" + string(scope.Device) + ":*")
	records, err := c.readDeviceRecords(ctx, of, inv.Pool(queue))
	if err != nil {
		return devicePool{}, err
	}
	pool := devicePool{isOutOfService: map[*inventory.Device]bool{}}
	pool.byName, err = c.readNameQueues(ctx, of)
	if err != nil {
		return devicePool{}, err
	}
	f := c.Facts()
	for _, d := range inv.Pool(queue) {
		facts := c.collectDeviceFacts(f, records, d)
		state, _ := facts.deriveState()
		switch state {
		case DeviceFree:
			pool.free = append(pool.free, d)
		case DeviceReserved, DeviceElsewhere:
			pool.isOutOfService[d] = true
		default:
			pool.isOutOfService[d] = facts.isOutOfService(state)
		}
	}
	last, err := c.cfg.Store.LastLeases(ctx, inventory.ScopesOf(pool.free), 1)
	if err != nil {
		return devicePool{}, err
	}
	usedAt := func(d *inventory.Device) time.Time {
		if len(last[d.Scope]) == 0 {
			return time.Time{}
		}
		return last[d.Scope][0].EndedAt
	}
	slices.SortStableFunc(pool.free, func(a, b *inventory.Device) int { return usedAt(a).Compare(usedAt(b)) })
	return pool, nil
}

// mayExpect is an inventory.ExpectFunc.
func (p devicePool) mayExpect(w waitqueue.Waiter, d *inventory.Device) bool {
	isEarlier := func(other waitqueue.Waiter) bool { return other.Parked == "" && other.Key().Compare(w.Key()) < 0 }
	return !p.isOutOfService[d] && !slices.ContainsFunc(p.byName[d.Scope], isEarlier)
}
