package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// allDevices is the pattern of the devices of all tenants.
const allDevices = "*/" + string(scope.Device) + ":*"

// Device is an entry of the inventory with its state.
type Device struct {
	*inventory.Device
	State   ScopeStatus
	Reason  string // why no job gets it now; empty if it is free, or simply held
	Leases  []lease.Lease
	ByLabel DeviceQueue
	ByName  DeviceQueue

	// Only the lists of devices set the next three fields.
	RecentJobs       int // that got it in the last 24 hours
	RecentFailedJobs int
	MissingPorts     []string // the paths in its labels that none of its live nodes sees
}

// Waiting returns how many requests wait for the device, by its name or by its labels.
func (d Device) Waiting() int { return d.ByName.Count + d.ByLabel.Count }

// DeviceQuery selects devices. Zero fields select all.
type DeviceQuery struct {
	Scope  string // a scope or a pattern
	Labels string

	Page page.Request `json:"-"`
}

// HasDevices reports whether the user reads any device.
func (c *Coordinator) HasDevices(p access.Operator) bool {
	view := ViewOf(p)
	return slices.ContainsFunc(c.core.Inventory().All(), func(d *inventory.Device) bool { return view.Reads(d.Scope) })
}

// Devices lists the devices that the user reads, by name.
func (c *Coordinator) Devices(ctx context.Context, p access.Operator, q DeviceQuery) (page.Of[Device], error) {
	view := ViewOf(p)
	return c.listDevices(ctx, p, q, func(d *inventory.Device) bool { return view.Reads(d.Scope) })
}

// maxNodeDevices bounds a page for a node, because its heartbeats share the stream.
const maxNodeDevices = 500

// ListNodeDevices is Coordinator.Devices for a node. It lists the devices that the node may acquire. Like the
// evidence of a scope, a row has one holder at most, and names no waiting job.
func (c *Coordinator) ListNodeDevices(ctx context.Context, node string, tenants []string, q DeviceQuery) (page.Of[Device], error) {
	rules := c.core.DeviceRules()
	mayAcquire := func(d *inventory.Device) bool {
		return access.NodeOf(tenants, d.Scope.Tenant()) && rules.CheckNode(node, d) == nil
	}
	q.Page = q.Page.Within(maxNodeDevices, maxNodeDevices)
	found, err := c.listDevices(ctx, nodeAsReader(node, tenants), q, mayAcquire)
	return found.Map(redactDeviceForNode), err
}

func redactDeviceForNode(d Device) Device {
	d.Leases = d.Leases[:min(len(d.Leases), 1)]
	d.ByLabel.First = nil
	d.ByName.First = nil
	if d.State == StatusKept {
		d.Reason = "an earlier job is served first, and waits for more than this device"
	}
	return d
}

// listDevices returns one page of the visible devices that q selects.
func (c *Coordinator) listDevices(ctx context.Context, p access.Operator, q DeviceQuery, isVisible func(*inventory.Device) bool) (none page.Of[Device], _ error) {
	of, _, err := parseScopeSelection(p, q.Scope, "")
	if err != nil {
		return none, err
	}
	inv := c.core.Inventory()
	visible := slices.DeleteFunc(slices.Clone(inv.All()), func(d *inventory.Device) bool { return !isVisible(d) })
	var wanted device.Selector
	if q.Labels != "" {
		tenant, labels := device.CutTenant(q.Labels)
		if tenant != "" {
			of = of.And(tenant + "/*")
		}
		if wanted, err = inventory.ParseSelector(labels, visible); err != nil {
			return none, &input.Error{Field: "labels", Value: input.Clip(q.Labels), Problem: err.Error()}
		}
	}
	all := slices.DeleteFunc(visible, func(d *inventory.Device) bool {
		return !of.Selects(d.Scope.String()) || !wanted.Matches(d.Labels)
	})
	found, err := page.Slice(page.Named("devices", q), q.Page.Within(0, coordinator.MaxRows), all,
		func(d *inventory.Device) string { return d.Scope.String() }, strings.Compare)
	if err != nil {
		return none, err
	}
	set, err := c.readScopes(ctx, scopeQuery{scopes: inventory.ScopesOf(found.Rows), of: of.And(allDevices), maxWaiters: coordinator.MaxRows})
	if err != nil {
		return none, fmt.Errorf("read the state of the devices: %w", err)
	}
	c.addResetsUnderLeases(ctx, set)
	devices := found.Map(func(d *inventory.Device) Device { return c.describeDevice(ViewOf(p), d, set.Of(d.Scope)) })
	if err := c.addMissingPorts(ctx, devices.Rows); err != nil {
		return none, fmt.Errorf("read the missing ports of the devices: %w", err)
	}
	c.addRecentJobs(ctx, of.And(allDevices), devices.Rows)
	return devices, nil
}

// FindDevices returns the devices that the user reads and that match, by name. It reads no state.
func (c *Coordinator) FindDevices(p access.Operator, matches func(*inventory.Device) bool) []*inventory.Device {
	view := ViewOf(p)
	found := slices.DeleteFunc(slices.Clone(c.core.Inventory().All()), func(d *inventory.Device) bool { return !view.Reads(d.Scope) || !matches(d) })
	slices.SortFunc(found, func(a, b *inventory.Device) int { return a.Scope.Compare(b.Scope) })
	return found
}

// ReadStoredDevice returns the row of a device, or nil if the inventory lacks s. It checks no rights, and asks no sidecar.
func (c *Coordinator) ReadStoredDevice(ctx context.Context, s scope.Scope) (*Device, error) {
	entry := c.core.Inventory().Find(s)
	if entry == nil {
		return nil, nil
	}
	set, err := c.readScopes(ctx, queryOneScope(s, coordinator.MostAhead))
	if err != nil {
		return nil, err
	}
	return new(c.describeDevice(View{}, entry, set.Of(s))), nil
}

// describeDevice returns the row of a device as a view shows it.
func (c *Coordinator) describeDevice(view View, entry *inventory.Device, f ScopeFacts) Device {
	d := Device{Device: entry, Leases: f.Held}
	d.State, d.Reason = view.deriveStatus(f)
	if alias := f.device.alias; alias != nil && len(f.Held) == 0 && view.Reads(alias.Scope) {
		d.Leases = f.device.aliasLeases
	}
	for i, w := range f.Queue {
		d.ByName.addWaiter(view, entry.Scope, w, i+1)
	}
	rules := c.core.DeviceRules()
	for i, w := range f.device.labelQueue {
		if rules.CouldServe(entry, w) {
			d.ByLabel.addWaiter(view, f.device.queue, w, i+1)
		}
	}
	return d
}

// deriveStatus is ScopeFacts.DeriveStatus with a reason that names nothing hidden.
func (v View) deriveStatus(f ScopeFacts) (ScopeStatus, string) {
	if f.device.setAsideFor != "" && !v.Reads(f.device.queue) {
		f.device.setAsideJob = "an earlier job"
	}
	status, reason := f.DeriveStatus()
	return status, v.Text(reason)
}

// DeviceQueue is requests that wait, and that one device could serve.
type DeviceQueue struct {
	Count int
	// First are the first of them, with their positions in the queue that they wait in. They are left out
	// for a user who does not read that queue.
	First []coordinator.QueuedRequest
}

func (q *DeviceQueue) addWaiter(view View, queue scope.Scope, w waitqueue.Waiter, position int) {
	q.Count++
	if view.Reads(queue) && len(q.First) < shownQueue {
		place := view.QueuedRequest(w)
		place.Position = position
		q.First = append(q.First, place)
	}
}

// labelQueueCache has the requests for any device, by their queue, so that a view reads each queue once.
type labelQueueCache map[scope.Scope][]waitqueue.Waiter

func (cache labelQueueCache) read(ctx context.Context, core *coordinator.Core, queue scope.Scope) ([]waitqueue.Waiter, error) {
	if waiters, isRead := cache[queue]; isRead {
		return waiters, nil
	}
	waiters, err := core.Config().Store.Waiters(ctx, store.WaiterFilter{Scope: queue, Limit: coordinator.MostAhead})
	if err != nil {
		return nil, fmt.Errorf("read the queue %s: %w", queue, err)
	}
	cache[queue] = waiters
	return waiters, nil
}

// adviseLabelQueue names the first request that waits for a device by its labels.
func adviseLabelQueue(x Explanation) []string {
	if x.Device == nil || x.Device.ByLabel.Count == 0 {
		return nil
	}
	q := x.Device.ByLabel
	text := fmt.Sprintf("Requests that wait for a device with its labels: %d.", q.Count)
	if len(q.First) == 0 {
		return []string{text + " You cannot see their queue."}
	}
	w := q.First[0].Waiter
	return []string{fmt.Sprintf("%s The first one is %s on node %s, which wants %s. Another device may serve it. List them: forgeyard waiters --scope %s",
		text, w.Holder, w.Node, strings.Join(w.Selectors(), " and "), w.ScopeRequests[0].Scope)}
}
