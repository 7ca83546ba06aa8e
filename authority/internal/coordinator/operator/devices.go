package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// DeviceState says whether a job can get a device, or else why not.
type DeviceState string

// The states of a device. The first that applies counts.
const (
	DeviceElsewhere   DeviceState = "other-site"
	DeviceQuarantined DeviceState = "quarantined"
	DeviceDrained     DeviceState = "drained"
	DeviceFrozen      DeviceState = "frozen"
	DeviceResetting   DeviceState = "resetting"
	DeviceBlocked     DeviceState = "blocked"
	DeviceReserved    DeviceState = "reserved"
	DeviceHeld        DeviceState = "held"
	DeviceKept        DeviceState = "kept" // nobody holds it, and a request for several is served first
	DeviceFree        DeviceState = "free"
)

// Device is an entry of the inventory with its state.
type Device struct {
	*inventory.Device
	State   DeviceState
	Reason  string // why no job gets it now; empty if it is free, or simply held
	Leases  []lease.Lease
	ByLabel LabelQueue
}

// DeviceQuery selects devices. Zero fields select all.
type DeviceQuery struct {
	Scope  string // a scope or a pattern
	Labels string

	Page page.Request `json:"-"`
}

// HasDevices reports whether the user reads any device.
func (c *Coordinator) HasDevices(p access.Person) bool {
	view := ViewOf(p)
	return slices.ContainsFunc(c.core.Inventory().All(), func(d *inventory.Device) bool { return view.Reads(d.Scope) })
}

// Devices lists the devices that the user reads, by name.
func (c *Coordinator) Devices(ctx context.Context, p access.Person, q DeviceQuery) (none page.Of[Device], _ error) {
	of, _, err := parseScopeSelection(p, q.Scope, "")
	if err != nil {
		return none, err
	}
	inv := c.core.Inventory()
	var wanted device.Selector
	if q.Labels != "" {
		if wanted, err = inventory.ParseSelector(q.Labels, inv.All()); err != nil {
			return none, &input.Error{Field: "labels", Value: input.Clip(q.Labels), Problem: err.Error()}
		}
	}
	all := slices.DeleteFunc(slices.Clone(inv.All()), func(d *inventory.Device) bool {
		return !of.Selects(d.Scope.String()) || !wanted.Matches(d.Labels)
	})
	found, err := page.Slice(page.Named("devices", q), q.Page.Within(0, coordinator.MaxRows), all,
		func(d *inventory.Device) string { return d.Scope.String() }, strings.Compare)
	if err != nil {
		return none, err
	}
	devices := page.Map(found, func(d *inventory.Device) Device { return Device{Device: d} })
	if err := c.addDeviceStates(ctx, inv, ViewOf(p), of.And("*/"+string(scope.Device)+":*"), devices.Rows); err != nil {
		return none, fmt.Errorf("read the state of the devices: %w", err)
	}
	return devices, nil
}

// FindDevices returns the devices that the user reads and that match, by name. It reads no state.
func (c *Coordinator) FindDevices(p access.Person, matches func(*inventory.Device) bool) []*inventory.Device {
	view := ViewOf(p)
	found := slices.DeleteFunc(slices.Clone(c.core.Inventory().All()), func(d *inventory.Device) bool { return !view.Reads(d.Scope) || !matches(d) })
	slices.SortFunc(found, func(a, b *inventory.Device) int { return a.Scope.Compare(b.Scope) })
	return found
}

// Device returns one row of Devices, or nil if the inventory lacks s or the user does not read it.
func (c *Coordinator) Device(ctx context.Context, p access.Person, s scope.Scope) (*Device, error) {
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

// addDeviceStates completes rows that have only their entries. of selects at least these.
func (c *Coordinator) addDeviceStates(ctx context.Context, inv *inventory.Inventory, view View, of store.Selection, rows []Device) error {
	records, err := c.readDeviceRecords(ctx, of)
	if err != nil {
		return err
	}
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	for i := range rows {
		state, reason := records.stateOf(f, rows[i].Scope)
		rows[i].State, rows[i].Reason, rows[i].Leases = state, view.Text(reason), records.leases[rows[i].Scope]
	}
	c.showResetsUnderJobLeases(ctx, rows)
	if err := c.explainFormerUses(ctx, inv, view, rows); err != nil {
		return err
	}
	return c.addLabelQueues(ctx, inv, view, rows)
}

// deviceRecords is what keeps devices from being free.
type deviceRecords struct {
	leases       map[scope.Scope][]lease.Lease
	closed       map[scope.Scope]Closure
	keptFor      map[scope.Scope]lease.Holder // of the first request that names it, and waits for other scopes too
	reservations []reservation.Reservation
}

func (c *Coordinator) readDeviceRecords(ctx context.Context, of store.Selection) (deviceRecords, error) {
	leases, errLeases := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scopes: of, Limit: noLimit})
	closed, errClosed := c.cfg.Store.ClosedAfter(ctx, of, scope.ID{}, noLimit)
	reservations, err := c.cfg.Store.Promises(ctx, store.PromiseFilter{Scopes: of, AsOf: c.cfg.Engine.EarliestNow()})
	closures, errClosures := c.Closures(ctx, closed)
	waiters, errWaiters := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scopes: of, Limit: coordinator.MaxRows})
	out := deviceRecords{
		leases: map[scope.Scope][]lease.Lease{}, closed: map[scope.Scope]Closure{}, keptFor: map[scope.Scope]lease.Holder{}, reservations: reservations,
	}
	for _, l := range leases {
		out.leases[l.Scope] = append(out.leases[l.Scope], l)
	}
	for _, closure := range closures {
		out.closed[closure.Record.Scope] = closure
	}
	now := c.cfg.Engine.StoreNow()
	for _, w := range slices.Backward(waiters) {
		for _, s := range w.Scopes() {
			if w.IsSet() && blocksLaterRequests(w, s) && !w.LetsPass(s, now) {
				out.keptFor[s] = w.Holder
			}
		}
	}
	return out, errors.Join(errLeases, errClosed, errClosures, errWaiters, err)
}

func (r deviceRecords) stateOf(f lease.Facts, s scope.Scope) (state DeviceState, reason string) {
	active := map[reservation.Kind]string{}
	for _, res := range r.reservations {
		if res.Covers(s) && f.IsInForce(res) {
			active[res.Kind] = res.String()
		}
	}
	closure := r.closed[s]
	hook := slices.IndexFunc(r.leases[s], func(l lease.Lease) bool { return l.Purpose == lease.Clean })
	switch rec, elsewhere := closure.Record, f.Elsewhere(s); {
	case elsewhere != nil:
		return DeviceElsewhere, elsewhere.Detail
	case rec.State == lease.Quarantined:
		return DeviceQuarantined, rec.Reason
	case closure.Reset != nil && closure.Reset.IsStopped:
		return DeviceDrained, active[reservation.Drain] + "; " + closure.Reset.String()
	case active[reservation.Drain] != "":
		return DeviceDrained, active[reservation.Drain]
	case active[reservation.Freeze] != "":
		return DeviceFrozen, active[reservation.Freeze]
	case closure.Cause == CauseResetting:
		return DeviceResetting, closure.Reset.String()
	case hook >= 0 && rec.State == lease.Blocked:
		return DeviceResetting, rec.Reason
	case hook >= 0:
		return DeviceResetting, "node " + r.leases[s][hook].Node + " is checking its health"
	case closure.Reset != nil && closure.Reset.IsOverdue:
		return DeviceBlocked, "its reset is overdue: " + rec.Reason
	case rec.State == lease.Blocked:
		return DeviceBlocked, rec.Reason
	case active[reservation.Units] != "":
		return DeviceReserved, active[reservation.Units]
	case len(r.leases[s]) > 0:
		return DeviceHeld, ""
	}
	return r.stateOfIdle(f, s)
}

// stateOfIdle is stateOf for an open device without a lease or a reservation.
func (r deviceRecords) stateOfIdle(f lease.Facts, s scope.Scope) (state DeviceState, reason string) {
	if barred := f.Barred(s.String(), false); barred != nil {
		return DeviceFrozen, barred.Detail
	}
	if holder, isKept := r.keptFor[s]; isKept {
		return DeviceKept, holder.String() + " is served first, and waits for other scopes too"
	}
	return DeviceFree, ""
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
		if row.State == DeviceHeld && byQueue[queue].Has(row.Scope) {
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

// LabelQueue is the requests that wait by labels, and that one device could serve.
type LabelQueue struct {
	Count int
	// First are the first of them, with their positions among all requests for any device. They are left out
	// for a user who does not read that queue.
	First []coordinator.Place
}

// addLabelQueues gives each device the requests that it could serve.
func (c *Coordinator) addLabelQueues(ctx context.Context, inv *inventory.Inventory, view View, rows []Device) error {
	byQueue := map[scope.Scope][]waitqueue.Waiter{}
	for i := range rows {
		queue := inv.QueueOf(rows[i].Device)
		waiters, isRead := byQueue[queue]
		if !isRead {
			var err error
			if waiters, err = c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scope: queue, Limit: coordinator.MostAhead}); err != nil {
				return fmt.Errorf("read the queue %s: %w", queue, err)
			}
			byQueue[queue] = waiters
		}
		c.addLabelQueue(&rows[i], view, queue, waiters)
	}
	return nil
}

func (c *Coordinator) addLabelQueue(row *Device, view View, queue scope.Scope, waiters []waitqueue.Waiter) {
	rules, isVisible := c.core.DeviceRules(), view.Reads(queue)
	for i, w := range waiters {
		if !row.FitsAnySelector(w) || rules.CheckUsable(w, row.Device) != nil {
			continue
		}
		row.ByLabel.Count++
		if isVisible && len(row.ByLabel.First) < shownQueue {
			place := view.Place(w)
			place.Position = i + 1
			row.ByLabel.First = append(row.ByLabel.First, place)
		}
		if row.State == DeviceFree && len(w.Devices) > 1 && w.Parked == "" {
			row.State, row.Reason = DeviceKept, "an earlier job waits for several devices; until then only a job that names this one gets it"
		}
	}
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
	return []string{fmt.Sprintf("%s The first one is %s on node %s, which wants %s. Another device may serve it. List them: forgeyard concurrency waiters --scope %s",
		text, w.Holder, w.Node, strings.Join(w.Selectors(), " and "), w.Asks[0].Scope)}
}
