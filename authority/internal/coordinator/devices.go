package coordinator

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// lastUseTimeout bounds the read of ReplaceDevices.
const lastUseTimeout = 10 * time.Second

// Inventory returns the devices in force.
func (c *Core) Inventory() *inventory.Inventory { return c.cfg.Devices.Load() }

// FindPolicyInForce returns the configured policy of a scope, without the reset that an unlisted device skips.
func (c *Core) FindPolicyInForce(r lease.Record) lease.Policy {
	return c.Inventory().AdjustPolicy(r, c.cfg.Policies.Find(r.Scope).Policy)
}

// ListPolicyValues returns the keys that the configuration sets for a scope, with the values of FindPolicyInForce.
func (c *Core) ListPolicyValues(r lease.Record) []policy.Value {
	found := c.cfg.Policies.Find(r.Scope)
	configured := found.ListSetValues()
	found.Policy = c.Inventory().AdjustPolicy(r, found.Policy)
	inForce := found.ListSetValues()
	for i, v := range inForce {
		if !slices.Contains(configured, v) {
			inForce[i].From = "devices" // the inventory overrides the rule
		}
	}
	return inForce
}

// DeviceRules returns the rules that say which devices a request may have.
func (c *Core) DeviceRules() inventory.Rules {
	return inventory.Rules{PolicyOf: func(s scope.Scope) lease.Policy { return c.cfg.Policies.Find(s).Policy }, MayAcquire: c.cfg.NodeGrants.MayAcquire}
}

// ReplaceDeviceOutages sets the outages that ExplainWait knows of.
func (c *Core) ReplaceDeviceOutages(o inventory.Outages) { c.outages.Store(&o) }

// ReplaceDeviceAvailability sets the uses of devices that ExplainShortage knows of.
func (c *Core) ReplaceDeviceAvailability(a *inventory.Availability) { c.availability.Store(a) }

// ExplainShortage appends to detail what is known of the devices that w lacks. It reads nothing.
func (c *Core) ExplainShortage(w waitqueue.Waiter, detail string) string {
	return c.availability.Load().ExplainShortage(c.DeviceRules(), w, detail)
}

// ExplainWait returns a request as users see it, with the outage of a device that it waits for. If it waits
// for any device, its Detail says why. It reads nothing.
func (c *Core) ExplainWait(w waitqueue.Waiter) waitqueue.Waiter {
	if outages := c.outages.Load(); outages != nil {
		w = outages.ExplainWait(c.Inventory(), c.DeviceRules(), w)
	}
	waitsForDevices := w.AsksForDevices() && w.State == waitqueue.Waiting
	if waitsForDevices && w.Parked == "" {
		w.Detail = c.ExplainShortage(w, inventory.DescribeShortage(w))
	}
	return w
}

// CheckMayAcquire fails if the grants of a node do not cover s, or if s is a device of other nodes.
func (c *Core) CheckMayAcquire(node string, s scope.Scope) error {
	if d := c.Inventory().Find(s); d != nil {
		return c.DeviceRules().CheckNode(node, d)
	}
	return c.cfg.NodeGrants.MayAcquire(node, s)
}

// CheckScopeListed is Policies.CheckListed, except that the devices of the inventory need no entry.
func (c *Core) CheckScopeListed(s scope.Scope, mayShow func(entry string) bool) error {
	if c.Inventory().Find(s) != nil {
		return nil
	}
	return c.cfg.Policies.CheckListed(s.String(), mayShow)
}

// CheckPatternListed is CheckScopeListed for a pattern. One valid scope that matches is enough.
func (c *Core) CheckPatternListed(pattern string, mayShow func(entry string) bool) error {
	err := c.cfg.Policies.CheckListed(pattern, mayShow)
	if err != nil && slices.ContainsFunc(c.Inventory().All(), func(d *inventory.Device) bool { return scope.Match(pattern, d.Scope.String()) }) {
		return nil
	}
	return err
}

// ReplaceDevices puts valid devices in force. It blocks while it reads when each was last used. If that
// fails, they are first used in the given order.
func (c *Core) ReplaceDevices(ctx context.Context, devices []*inventory.Device) {
	if len(devices) == 0 {
		c.cfg.Devices.Store(nil)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastUseTimeout)
	defer cancel()
	last, err := c.cfg.Store.LastLeases(ctx, inventory.ScopesOf(devices), 1)
	if err != nil {
		c.cfg.Log.Warn("cannot read when the devices were last used: they are first used in the order of the configuration", zap.Error(err))
	}
	afterAll := c.cfg.Engine.StoreNow().Add(time.Hour)
	usedAt := func(d *inventory.Device) time.Time {
		switch leases := last[d.Scope]; {
		case len(leases) == 0:
			return time.Time{}
		case leases[0].EndedAt.IsZero():
			return afterAll
		default:
			return leases[0].EndedAt
		}
	}
	c.cfg.Devices.Store(inventory.New(slices.SortedStableFunc(slices.Values(devices), func(a, b *inventory.Device) int { return usedAt(a).Compare(usedAt(b)) })))
}

// RecheckDeviceWaiters lets the next sweep check the requests for any device of a tenant. Call it after a change
// that has locked no device. It logs a failure.
func (c *Core) RecheckDeviceWaiters(ctx context.Context, tenant string) {
	queue, err := device.Queue(tenant)
	if err != nil || len(c.Inventory().Pool(queue)) == 0 {
		return
	}
	if _, err := c.cfg.Engine.Do(ctx, decide.Command{Action: decide.RequestRecheck(queue)}); err != nil {
		c.cfg.Log.Warn("the requests for any device are checked again within five minutes", zap.Stringer("scope", queue), zap.Error(err))
	}
}

// RefreshResetHooks reads which reset hooks the nodes have declared. Call it before the engine starts. Each
// sweep calls it again.
func (c *Core) RefreshResetHooks(ctx context.Context) error { return c.cfg.ResetHooks.Refresh(ctx) }

// ListResetNodes returns the sorted names of the nodes whose reset hooks count for s, connected or not.
// It does not consider the policy of s.
func (c *Core) ListResetNodes(s scope.Scope) []string { return c.cfg.ResetHooks.ListNodes(s) }

// ReadCasesWithoutLeases returns the record and the reservations of each scope, in the order of scopes.
// It takes two queries for any number of them.
func (c *Core) ReadCasesWithoutLeases(ctx context.Context, scopes []scope.Scope) ([]lease.Case, error) {
	records, err := c.cfg.Store.RecordsOf(ctx, scopes)
	if err != nil {
		return nil, err
	}
	reservations, err := c.cfg.Store.ListReservations(ctx, store.ReservationFilter{Scopes: SelectKindsOf(scopes), AsOf: c.cfg.Engine.EarliestNow()})
	if err != nil {
		return nil, err
	}
	stored := make(map[scope.Scope]lease.Record, len(records))
	for _, r := range records {
		stored[r.Scope] = r
	}
	promised := store.PromisedOn(scopes, reservations)
	cases := make([]lease.Case, len(scopes))
	for i, s := range scopes {
		record, exists := stored[s]
		if !exists {
			record = lease.Record{Scope: s, State: lease.Open}
		}
		cases[i] = lease.Case{
			Scope:        record,
			Sessions:     map[string]lease.Session{},
			Reservations: promised[s.ID()],
		}
	}
	return cases, nil
}

// SelectKindsOf selects all scopes that have the tenant and the kind of one of these.
func SelectKindsOf(scopes []scope.Scope) store.Selection {
	patterns := map[string]bool{}
	for _, s := range scopes {
		patterns[s.Tenant()+"/"+string(s.Kind())+":*"] = true
	}
	return store.Selection{slices.Sorted(maps.Keys(patterns))}
}
