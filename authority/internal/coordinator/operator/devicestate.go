package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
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
	DeviceUnreachable DeviceState = "unreachable" // none of the nodes that it is limited to is alive
	DeviceKept        DeviceState = "kept"        // nobody holds it, and a request for several is served first
	DeviceFree        DeviceState = "free"
)

func allDeviceStates() []DeviceState {
	return []DeviceState{
		DeviceElsewhere, DeviceQuarantined, DeviceDrained, DeviceFrozen, DeviceResetting, DeviceBlocked,
		DeviceReserved, DeviceHeld, DeviceUnreachable, DeviceKept, DeviceFree,
	}
}

// maxNamedNodes bounds the nodes in the reason of a state.
const maxNamedNodes = 3

// deviceFacts is everything from which the state of one device follows.
type deviceFacts struct {
	rules        lease.Facts
	device       *inventory.Device
	policy       lease.Policy
	record       lease.Record // as its next transaction sees it
	reset        *Reset       // nil unless it is stored as blocked until a reset
	leases       []lease.Lease
	reservations []reservation.Reservation
	resetNodes   []string // that have its hook
	nodes        *liveNodes
}

// deriveState says whether a job could get the device now, and else why not. Every view and message uses it.
func (d deviceFacts) deriveState() (DeviceState, string) {
	drain, freeze := d.describeInForce(reservation.Drain), d.describeInForce(reservation.Freeze)
	reserved := d.describeInForce(reservation.Units)
	elsewhere := d.rules.CheckOwnedHere(d.device.Scope)
	hook := slices.IndexFunc(d.leases, func(l lease.Lease) bool { return l.Purpose == lease.Clean })
	switch {
	case elsewhere != nil:
		return DeviceElsewhere, elsewhere.Detail
	case d.record.State == lease.Quarantined:
		return DeviceQuarantined, d.record.Reason
	case d.reset != nil && d.reset.IsStopped:
		return DeviceDrained, drain + "; " + d.reset.String()
	case drain != "":
		return DeviceDrained, drain
	case freeze != "":
		return DeviceFrozen, freeze
	case d.record.State == lease.Blocked:
		return d.deriveBlockedState(hook >= 0)
	case hook >= 0:
		return DeviceResetting, "node " + d.leases[hook].Node + " is checking its health"
	case reserved != "":
		return DeviceReserved, reserved
	case len(d.leases) > 0:
		return DeviceHeld, d.describeStuckHolder()
	}
	return d.deriveIdleState()
}

// describeInForce describes the reservation of a kind that is in force, or returns "".
func (d deviceFacts) describeInForce(kind reservation.Kind) string {
	for _, r := range d.reservations {
		if r.Kind == kind && d.rules.IsInForce(r) {
			return r.String()
		}
	}
	return ""
}

func (d deviceFacts) deriveBlockedState(isHookRunning bool) (DeviceState, string) {
	switch r := d.reset; {
	case r != nil && r.IsFailing:
		return DeviceBlocked, r.String() + d.describeSilentResetNodes()
	case r != nil && r.IsAutomatic:
		return DeviceResetting, r.String() + d.describeSilentResetNodes()
	case isHookRunning:
		return DeviceResetting, d.record.Reason
	case r != nil && r.IsOverdue:
		return DeviceBlocked, "its reset is overdue: " + d.record.Reason + d.describeSilentResetNodes()
	}
	return DeviceBlocked, d.record.Reason
}

// deriveIdleState is deriveState for an open device without a lease or a reservation.
func (d deviceFacts) deriveIdleState() (DeviceState, string) {
	if barred := d.rules.CheckSiteMayGrant(d.device.Scope.String(), false); barred != nil {
		return DeviceFrozen, barred.Detail
	}
	if d.nodes.areAllSilent(d.device.Scope.Tenant(), d.device.Nodes) {
		return DeviceUnreachable, "none of its nodes is alive: " + safetext.JoinFirst(d.device.Nodes, maxNamedNodes, ", ")
	}
	missed := decide.DescribeMissedReset(d.rules, d.record)
	if missed != "" && d.policy.ResetHook != lease.NoResetHook {
		return DeviceResetting, "the next request starts its reset, because " + missed
	}
	return DeviceFree, ""
}

// describeSilentResetNodes returns a further clause if no node can run the hook now, or else "".
func (d deviceFacts) describeSilentResetNodes() string {
	if !d.nodes.areAllSilent(d.device.Scope.Tenant(), d.resetNodes) {
		return ""
	}
	return "; no node with its hook is alive: " + safetext.JoinFirst(d.resetNodes, maxNamedNodes, ", ")
}

// describeStuckHolder says why a holder does not release the device, if that is more than its work.
func (d deviceFacts) describeStuckHolder() string {
	for _, l := range d.leases {
		if l.Session != "" && d.nodes.areAllSilent(l.Scope.Tenant(), []string{l.Node}) {
			return "node " + l.Node + " of its holder is silent"
		}
		if hasSurvivors(l) {
			return "it waits for the end of " + l.Survivors() + " on node " + l.Node
		}
	}
	return ""
}

func hasSurvivors(l lease.Lease) bool { return l.Survivors() != "" }

// isOutOfService reports whether the state is more than the normal wait for a holder or a reset.
func (d deviceFacts) isOutOfService(state DeviceState) bool {
	if state == DeviceResetting && d.reset != nil {
		return d.reset.Failures > 0 || d.describeSilentResetNodes() != ""
	}
	return slices.Contains([]DeviceState{DeviceQuarantined, DeviceDrained, DeviceFrozen, DeviceBlocked}, state)
}

// liveNodes are the nodes whose sessions have not expired. It is not safe for concurrent use.
type liveNodes struct {
	tenants map[string][]string // by node
	matched map[[2]string]bool  // by tenant and pattern: the results so far
}

func newLiveNodes(f lease.Facts, sessions []lease.Session) *liveNodes {
	n := &liveNodes{tenants: map[string][]string{}, matched: map[[2]string]bool{}}
	for _, s := range sessions {
		if isSessionAlive(f, s) {
			n.tenants[s.Node] = append(n.tenants[s.Node], s.Tenants...)
		}
	}
	return n
}

func isSessionAlive(f lease.Facts, s lease.Session) bool {
	isValid := s.End == lease.SessionOpen && !f.HasExpired(s)
	return isValid || s.IsReconnecting(f.Pause.ReplicaStartedAt, f.Now)
}

// areAllSilent reports whether there are patterns, and no live node of the tenant matches one.
func (n *liveNodes) areAllSilent(tenant string, patterns []string) bool {
	isAlive := func(pattern string) bool { return n.hasMatch(tenant, pattern) }
	return len(patterns) > 0 && !slices.ContainsFunc(patterns, isAlive)
}

func (n *liveNodes) hasMatch(tenant, pattern string) bool {
	if !strings.Contains(pattern, "*") {
		return access.NodeOf(n.tenants[pattern], tenant)
	}
	key := [2]string{tenant, pattern}
	if found, isKnown := n.matched[key]; isKnown {
		return found
	}
	n.matched[key] = false
	for node, tenants := range n.tenants {
		if scope.Match(pattern, node) && access.NodeOf(tenants, tenant) {
			n.matched[key] = true
			break
		}
	}
	return n.matched[key]
}

// deviceRecords is what the store has about some devices.
type deviceRecords struct {
	records      map[scope.Scope]lease.Record
	leases       map[scope.Scope][]lease.Lease
	resets       map[scope.Scope]*Reset
	reservations map[scope.ID][]reservation.Reservation
	nodes        *liveNodes
}

// readDeviceRecords needs the same number of queries for any number of devices. of selects at least these.
func (c *Coordinator) readDeviceRecords(ctx context.Context, of store.Selection, devices []*inventory.Device) (deviceRecords, error) {
	scopes := inventory.ScopesOf(devices)
	records, errRecords := c.cfg.Store.RecordsOf(ctx, scopes)
	leases, errLeases := c.cfg.Store.Leases(ctx, store.LeaseFilter{Scopes: of, Limit: noLimit})
	reservations, errReservations := c.cfg.Store.ListReservations(ctx, store.ReservationFilter{Scopes: of, AsOf: c.cfg.Engine.EarliestNow()})
	if err := errors.Join(errRecords, errLeases, errReservations); err != nil {
		return deviceRecords{}, err
	}
	out := deviceRecords{
		records:      make(map[scope.Scope]lease.Record, len(records)),
		leases:       map[scope.Scope][]lease.Lease{},
		reservations: store.PromisedOn(scopes, reservations),
	}
	for _, r := range records {
		out.records[r.Scope] = r
	}
	for _, l := range leases {
		out.leases[l.Scope] = append(out.leases[l.Scope], l)
	}
	var err error
	if out.resets, err = c.readResets(ctx, records); err != nil {
		return deviceRecords{}, err
	}
	isLimited := slices.ContainsFunc(devices, func(d *inventory.Device) bool { return len(d.Nodes) > 0 })
	var sessions []lease.Session
	if isLimited || !c.cfg.ResetHooks.IsEmpty() || len(leases)+len(out.resets) > 0 { // no other state depends on a node
		sessions, err = c.cfg.Store.Sessions(ctx)
	}
	out.nodes = newLiveNodes(c.Facts(), sessions)
	return out, err
}

// readResets returns the progress of those records that are blocked until a reset.
func (c *Coordinator) readResets(ctx context.Context, records []lease.Record) (map[scope.Scope]*Reset, error) {
	blocked := slices.DeleteFunc(slices.Clone(records), func(r lease.Record) bool { return r.State != lease.Blocked })
	closures, err := c.Closures(ctx, blocked)
	if err != nil {
		return nil, fmt.Errorf("read the resets: %w", err)
	}
	out := make(map[scope.Scope]*Reset, len(closures))
	for _, closure := range closures {
		out[closure.Record.Scope] = closure.Reset
	}
	return out, nil
}

func (c *Coordinator) collectDeviceFacts(f lease.Facts, r deviceRecords, d *inventory.Device) deviceFacts {
	rec := r.records[d.Scope]
	rec.Scope, rec.State = d.Scope, cmp.Or(rec.State, lease.Open)
	p := c.cfg.Policies.Find(d.Scope).Policy
	facts := deviceFacts{
		rules:  f,
		device: d,
		policy: p,
		record: decide.EffectiveRecord(f, p, rec),
		reset:  r.resets[d.Scope],
		leases: r.leases[d.Scope],
		nodes:  r.nodes,
	}
	if len(r.reservations) > 0 { // an id is slow to compute
		facts.reservations = r.reservations[d.Scope.ID()]
	}
	if facts.reset != nil || p.ResetHook != lease.NoResetHook {
		facts.resetNodes = c.core.ListResetNodes(d.Scope)
	}
	return facts
}
