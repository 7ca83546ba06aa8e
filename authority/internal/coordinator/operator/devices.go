package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/engine"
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
	State   DeviceState
	Reason  string // why no job gets it now; empty if it is free, or simply held
	Leases  []lease.Lease
	ByLabel DeviceQueue
	ByName  DeviceQueue

	// Only the lists of devices set the next three fields.
	RecentJobs       int // that got it in the last 24 hours
	RecentFailedJobs int
	MissingPorts     []string // the paths in its labels that none of its live nodes sees

	isOutOfService bool
	keptFor        string // the id of the request for any device for which it is set aside
	hasFault       bool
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
func ListNodeDevices(ctx context.Context, c *Coordinator, node string, tenants []string, q DeviceQuery) (page.Of[Device], error) {
	rules := c.core.DeviceRules()
	mayAcquire := func(d *inventory.Device) bool {
		return access.NodeOf(tenants, d.Scope.Tenant()) && rules.CheckNode(node, d) == nil
	}
	q.Page = q.Page.Within(maxNodeDevices, maxNodeDevices)
	found, err := c.listDevices(ctx, nodeAsReader(node, tenants), q, mayAcquire)
	return page.Map(found, redactDeviceForNode), err
}

func redactDeviceForNode(d Device) Device {
	d.Leases = d.Leases[:min(len(d.Leases), 1)]
	d.ByLabel.First = nil
	d.ByName.First = nil
	if d.State == DeviceKept {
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
	devices := page.Map(found, func(d *inventory.Device) Device { return Device{Device: d} })
	if err := c.addDeviceStates(ctx, inv, ViewOf(p), of.And(allDevices), devices.Rows); err != nil {
		return none, fmt.Errorf("read the state of the devices: %w", err)
	}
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

// Device returns one row of Devices, or nil if the inventory lacks s or the user does not read it.
func (c *Coordinator) Device(ctx context.Context, p access.Operator, s scope.Scope) (*Device, error) {
	inv, view := c.core.Inventory(), ViewOf(p)
	if inv.Find(s) == nil || !view.Reads(s) {
		return nil, nil
	}
	rows := []Device{{Device: inv.Find(s)}}
	if err := c.addDeviceStates(ctx, inv, view, store.Selection{}.And(s.String()), rows); err != nil {
		return nil, fmt.Errorf("read the state of %s: %w", s, err)
	}
	return &rows[0], nil
}

// ReadStoredDevice returns the state of a device without its queues, or nil if the inventory lacks s.
// It checks no rights, and asks no sidecar.
func (c *Coordinator) ReadStoredDevice(ctx context.Context, s scope.Scope) (*Device, error) {
	inv := c.core.Inventory()
	if inv.Find(s) == nil {
		return nil, nil
	}
	rows := []Device{{Device: inv.Find(s)}}
	_, err := c.addStoredStates(ctx, inv, View{}, store.Selection{}.And(s.String()), rows)
	return &rows[0], err
}

// addDeviceStates completes rows that have only their entries. of selects at least these.
func (c *Coordinator) addDeviceStates(ctx context.Context, inv *inventory.Inventory, view View, of store.Selection, rows []Device) error {
	queues, err := c.addStoredStates(ctx, inv, view, of, rows)
	if err != nil {
		return err
	}
	c.showResetsUnderJobLeases(ctx, rows)
	for i := range rows {
		row, queue := &rows[i], inv.QueueOf(rows[i].Device)
		row.ByName = listNameQueue(view, row.Scope, queues[row.Scope])
		row.ByLabel = c.listLabelQueue(row.Device, view, queue, queues[queue])
	}
	return nil
}

// addStoredStates sets the states of the rows, as far as the store knows them. It returns the waiting requests,
// by each scope that they ask for.
func (c *Coordinator) addStoredStates(ctx context.Context, inv *inventory.Inventory, view View, of store.Selection, rows []Device) (map[scope.Scope][]waitqueue.Waiter, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	devices := make([]*inventory.Device, len(rows))
	for i, row := range rows {
		devices[i] = row.Device
	}
	records, errRecords := c.readDeviceRecords(ctx, of, devices)
	queues, errNames := c.readNameQueues(ctx, of)
	byLabel, errLabels := c.readLabelQueues(ctx, inv, devices)
	if err := errors.Join(errRecords, errNames, errLabels); err != nil {
		return nil, err
	}
	maps.Copy(queues, byLabel)
	f := c.Facts()
	for i := range rows {
		row := &rows[i]
		facts := c.collectDeviceFacts(f, records, row.Device)
		state, reason := facts.deriveState()
		row.State = state
		row.Reason = view.Text(reason)
		row.Leases = facts.leases
		row.isOutOfService = facts.isOutOfService(state)
		row.hasFault = facts.deriveFault().Cause != ""
	}
	if err := c.explainFormerUses(ctx, inv, view, rows); err != nil {
		return nil, err
	}
	if err := c.showKeptDevices(ctx, inv, view, queues, rows); err != nil {
		return nil, err
	}
	return queues, nil
}

// explainFormerUses completes the rows of the devices that are in use under a former inventory, by their own
// name or by another one.
func (c *Coordinator) explainFormerUses(ctx context.Context, inv *inventory.Inventory, view View, rows []Device) error {
	byQueue := map[scope.Scope]*inventory.Aliases{}
	for i := range rows {
		row, queue := &rows[i], inv.QueueOf(rows[i].Device)
		if byQueue[queue] == nil {
			listings, err := engine.ReadListings(ctx, c.cfg.Store, queue.Tenant())
			if err != nil {
				return err
			}
			byQueue[queue] = inv.FindAliases(queue, listings)
		}
		if row.State == DeviceHeld && row.Reason == "" && byQueue[queue].Has(row.Scope) {
			row.Reason = "it keeps its former labels until it is reset"
		}
		if row.State != DeviceFree {
			continue
		}
		if err := c.showWithholdingAlias(ctx, view, row, byQueue[queue].Of(row.Scope)); err != nil {
			return fmt.Errorf("read the former names of %s: %w", row.Scope, err)
		}
	}
	return nil
}

// showWithholdingAlias shows a free device as held if it waits for one of its aliases.
func (c *Coordinator) showWithholdingAlias(ctx context.Context, view View, row *Device, aliases []inventory.Alias) error {
	if len(aliases) == 0 {
		return nil
	}
	own, err := c.cfg.Store.Scope(ctx, row.Scope)
	if err != nil {
		return err
	}
	wasGranted := own.Record.Epoch > 0
	for _, alias := range aliases {
		if !alias.Withholds(lease.Open, wasGranted) { // in no state, so its record is not needed
			continue
		}
		former, err := c.cfg.Store.Scope(ctx, alias.Scope)
		if err != nil {
			return err
		}
		if !alias.Withholds(former.Record.State, wasGranted) {
			continue
		}
		row.State, row.Reason = DeviceHeld, view.Text(alias.Describe())
		if view.Reads(alias.Scope) {
			row.Leases = former.Leases
		}
		return nil
	}
	return nil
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

// readNameQueues returns the waiting requests of a selection, by each scope that they name.
func (c *Coordinator) readNameQueues(ctx context.Context, of store.Selection) (map[scope.Scope][]waitqueue.Waiter, error) {
	waiters, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scopes: of, Limit: coordinator.MaxRows})
	queues := map[scope.Scope][]waitqueue.Waiter{}
	for _, w := range waiters {
		for _, s := range w.Scopes() {
			queues[s] = append(queues[s], w)
		}
	}
	return queues, err
}

// readLabelQueues returns the requests for any device, by the queues of the devices.
func (c *Coordinator) readLabelQueues(ctx context.Context, inv *inventory.Inventory, devices []*inventory.Device) (map[scope.Scope][]waitqueue.Waiter, error) {
	out := map[scope.Scope][]waitqueue.Waiter{}
	for _, d := range devices {
		queue := inv.QueueOf(d)
		if _, isRead := out[queue]; isRead {
			continue
		}
		waiters, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: queue, Limit: coordinator.MostAhead})
		if err != nil {
			return nil, fmt.Errorf("read the queue %s: %w", queue, err)
		}
		out[queue] = waiters
	}
	return out, nil
}

func listNameQueue(view View, s scope.Scope, waiters []waitqueue.Waiter) (q DeviceQueue) {
	for i, w := range waiters {
		q.addWaiter(view, s, w, i+1)
	}
	return q
}

func (c *Coordinator) listLabelQueue(d *inventory.Device, view View, queue scope.Scope, waiters []waitqueue.Waiter) (q DeviceQueue) {
	rules := c.core.DeviceRules()
	for i, w := range waiters {
		if rules.CouldServe(d, w) {
			q.addWaiter(view, queue, w, i+1)
		}
	}
	return q
}

// findBlockingSet returns the first request in the queue of s that keeps it from others while it waits for
// further scopes, or nil.
func findBlockingSet(queue []waitqueue.Waiter, s scope.Scope, now time.Time) *waitqueue.Waiter {
	for i, w := range queue {
		if w.IsSet() && blocksLaterRequests(w, s) && !w.LetsPass(s, now) {
			return &queue[i]
		}
	}
	return nil
}

// AddWaitersByLabel adds the requests for any device that wait for the closed ones.
func (c *Coordinator) AddWaitersByLabel(ctx context.Context, closures []Closure) error {
	inv := c.core.Inventory()
	var devices []*inventory.Device
	var ofDevices []*Closure
	for i := range closures {
		if d := inv.Find(closures[i].Record.Scope); d != nil {
			devices, ofDevices = append(devices, d), append(ofDevices, &closures[i])
		}
	}
	queues, err := c.readLabelQueues(ctx, inv, devices)
	rules := c.core.DeviceRules()
	for i, d := range devices {
		for _, w := range queues[inv.QueueOf(d)] {
			if rules.CouldServe(d, w) {
				ofDevices[i].WaitersByLabel = append(ofDevices[i].WaitersByLabel, w.ID)
			}
		}
	}
	return err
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
