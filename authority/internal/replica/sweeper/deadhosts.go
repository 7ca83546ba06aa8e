package sweeper

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/internal/fleet/resethooks"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// watchDeviceHosts takes the idle devices of dead hosts out of service. The next reset puts them back.
func (c *Maintenance) watchDeviceHosts(ctx context.Context) error {
	isLab := c.core.Inventory() != nil && !c.cfg.ResetHooks.IsEmpty()
	if !isLab || c.cfg.Clock.Boot().Before(c.nextHostCheck) {
		return nil
	}
	c.nextHostCheck = c.cfg.Clock.Boot().Add(resethooks.WatchInterval)
	now := c.cfg.Engine.StoreNow()
	sessions, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return fmt.Errorf("list the sessions of hosts: %w", err)
	}
	c.hosts.ObserveSessions(now, sessions)
	if !c.cfg.ResetHooks.HasDeadHost(&c.hosts) {
		return nil
	}
	return c.recordDeadHosts(ctx, c.findDevicesOfDeadHosts())
}

// findDevicesOfDeadHosts maps each such device to whether it must be closed while it is idle.
func (c *Maintenance) findDevicesOfDeadHosts() map[scope.Scope]bool {
	mustClose := map[scope.Scope]bool{}
	for _, d := range c.core.Inventory().All() {
		hosts := c.core.ListResetNodes(d.Scope)
		if c.hosts.AreAllDead(d.Scope.Tenant(), hosts...) {
			mustClose[d.Scope] = c.hosts.WasAuthorityReachable() && hasOtherNodes(d, hosts)
		}
	}
	return mustClose
}

// hasOtherNodes reports whether a node that is no host may acquire d. If none may, no job can get it anyway.
func hasOtherNodes(d *inventory.Device, hosts []string) bool {
	isOther := func(pattern string) bool { return !slices.Contains(hosts, pattern) }
	return len(d.Nodes) == 0 || slices.ContainsFunc(d.Nodes, isOther)
}

// recordDeadHosts tries the rule on a copy first, so a host that stays dead causes no further transaction.
func (c *Maintenance) recordDeadHosts(ctx context.Context, mustClose map[scope.Scope]bool) error {
	if len(mustClose) == 0 {
		return nil
	}
	cases, err := c.readDeviceCases(ctx, slices.SortedFunc(maps.Keys(mustClose), scope.Scope.Compare))
	if err != nil {
		return fmt.Errorf("read the devices of dead hosts: %w", err)
	}
	facts := c.core.Facts(c.cfg.Engine.StoreNow())
	var commands []decide.Command
	for _, found := range cases {
		s := found.Scope.Scope
		standInID := c.cfg.NewID()
		change := facts.RecordDeadHost(c.cfg.Policies.Find(s).Policy, found, mustClose[s], standInID)
		if len(change.Leases) > 0 {
			commands = append(commands, decide.Command{Action: decide.RecordDeadHost(s, mustClose[s], standInID)})
		}
	}
	for i, reply := range c.cfg.Engine.DoAll(ctx, commands) {
		if reply.Err != nil {
			err = cmp.Or(err, fmt.Errorf("record the dead host of %s: %w", commands[i].Action.Scope, reply.Err))
		}
	}
	return err
}

// readDeviceCases takes three queries for any number of devices. Each case has only the latest leases.
func (c *Maintenance) readDeviceCases(ctx context.Context, devices []scope.Scope) ([]lease.Case, error) {
	cases, err := c.core.ReadCasesWithoutLeases(ctx, devices)
	if err != nil {
		return nil, err
	}
	latest, err := c.cfg.Store.LastLeases(ctx, devices, 2) // a reset that never began, and the job before it
	if err != nil {
		return nil, err
	}
	for i, s := range devices {
		for _, l := range latest[s] {
			if l.State != lease.Ended {
				cases[i].Leases = append(cases[i].Leases, l)
			} else if l.Unsettled {
				cases[i].Unsettled = append(cases[i].Unsettled, l)
			}
		}
	}
	return cases, nil
}
