package engine

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ReadDeviceLine returns what a recheck of a queue of devices would set aside now, or nil if nobody waits.
// It is a dry run, which takes no lock, and the same number of queries for any number of devices.
func (e *Engine) ReadDeviceLine(ctx context.Context, inv *inventory.Inventory, queue scope.Scope) (*inventory.Line, error) {
	d := e.newEmptyDryRun()
	d.decider.Devices.Free = inventory.NewFreeList(inv)
	if err := d.copyDevices(ctx, e.store, queue); err != nil {
		return nil, err
	}
	d.facts = e.buildDryRunFacts()
	commands := []decide.Command{{Action: decide.Serve([]scope.Scope{queue})}}
	_, outcome, err := d.decider.Run(d.facts, commands, d.buildLoaded())
	return outcome.DeviceLine, err
}

// copyDevices copies a queue of devices, its devices, and the requests for them.
func (d *DryRun) copyDevices(ctx context.Context, s store.Store, queue scope.Scope) error {
	pool := d.decider.Devices.Free.Inventory().Pool(queue)
	scopes := append(inventory.ScopesOf(pool), queue)
	devices := store.Selection{{queue.Tenant() + "/" + string(scope.Device) + ":*"}}
	records, errRecords := s.RecordsOf(ctx, scopes)
	leases, errLeases := s.Leases(ctx, store.LeaseFilter{Scopes: devices, Limit: math.MaxInt32})
	waiters, errWaiters := s.Waiters(ctx, store.WaiterFilter{Scopes: devices, Limit: math.MaxInt32})
	latest, errLatest := s.LastLeases(ctx, scopes, 2) // a reset that runs, and the lease that has made it necessary
	if err := errors.Join(errRecords, errLeases, errWaiters, errLatest); err != nil {
		return err
	}
	for _, sc := range scopes {
		d.Scopes[sc] = lease.Record{Scope: sc, State: lease.Open} // unless it has a record
		for _, l := range latest[sc] {
			if l.Unsettled {
				d.Leases[l.ID] = l
			}
		}
	}
	putAll(d.Scopes, records, func(r lease.Record) scope.Scope { return r.Scope })
	putAll(d.Leases, leases, leaseID)
	putAll(d.Waiters, waiters, waiterID)
	d.updateFreeList(pool, latest)
	return errors.Join(d.copyReservations(ctx, s), d.copySessions(ctx, s, waiters, slices.Collect(maps.Values(d.Leases))))
}

// updateFreeList leaves only the idle devices in the free list, the least recently used first, as the writer has them.
func (d *DryRun) updateFreeList(pool []*inventory.Device, latest map[scope.Scope][]lease.Lease) {
	isInUse := map[scope.Scope]bool{}
	for _, l := range d.Leases {
		isInUse[l.Scope] = true
	}
	usedAt := func(member *inventory.Device) time.Time {
		if len(latest[member.Scope]) == 0 {
			return time.Time{}
		}
		return latest[member.Scope][0].EndedAt
	}
	var idle []*inventory.Device
	for _, member := range pool {
		if !isInUse[member.Scope] {
			idle = append(idle, member)
		}
	}
	slices.SortStableFunc(idle, func(a, b *inventory.Device) int { return usedAt(a).Compare(usedAt(b)) })
	free := d.decider.Devices.Free
	for _, member := range pool {
		free.Record(inventory.Observation{Device: member, Free: false})
	}
	for _, member := range idle {
		free.Record(inventory.Observation{Device: member, Free: true})
	}
}
