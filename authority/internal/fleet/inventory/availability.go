package inventory

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// maxNamedHosts bounds the hosts in the reason of a wait.
const maxNamedHosts = 5

// Occupancy says what keeps a device that is in service from a job. With only Device set, it is free.
type Occupancy struct {
	Device  *Device
	IsBusy  bool
	KeptFor string       // the id of the request for any device for which it is set aside
	Holder  lease.Holder // of the lease that ends at EndsAt
	EndsAt  time.Time    // the planned end of its lease; zero: none
}

// Availability has the occupancy of each device that is in service. It may be some seconds old, so it is only for messages.
type Availability struct {
	inventory   *Inventory
	occupancies map[*Device]Occupancy
	idle        map[scope.Scope][]*Device // by queue: the free ones, and those that are set aside
}

// NewAvailability takes the occupancies of those devices of inv that are in service.
func NewAvailability(inv *Inventory, occupancies []Occupancy) *Availability {
	a := &Availability{inventory: inv, occupancies: make(map[*Device]Occupancy, len(occupancies)), idle: map[scope.Scope][]*Device{}}
	for _, occupancy := range occupancies {
		a.occupancies[occupancy.Device] = occupancy
		if !occupancy.IsBusy || occupancy.KeptFor != "" {
			queue := inv.QueueOf(occupancy.Device)
			a.idle[queue] = append(a.idle[queue], occupancy.Device)
		}
	}
	return a
}

// DescribeShortage says that w has found too few free devices.
func DescribeShortage(w waitqueue.Waiter) string {
	selectors := strings.Join(slices.Compact(w.Selectors()), " or with ")
	if w.AsksForSeveralDevices() {
		return "too few devices with " + selectors + " are free"
	}
	return "no device with " + selectors + " is free"
}

// NameJobAhead appends to detail that first is served before the request, and can have free devices set aside.
func NameJobAhead(detail string, first waitqueue.Waiter) string {
	return detail + "; " + first.Holder.String() + " goes first, and needs several devices"
}

// MaySetAside reports whether first can have a device set aside that w could use.
func (r Rules) MaySetAside(inv *Inventory, first, w waitqueue.Waiter) bool {
	if !first.AsksForSeveralDevices() || first.Parked != "" || w.Nested {
		return false
	}
	return slices.ContainsFunc(inv.Pool(w.ScopeRequests[0].Scope), func(d *Device) bool { return r.CouldServe(d, w) && r.CouldServe(d, first) })
}

// ExplainShortage appends to detail, for each device that w lacks, when the loan ahead of it ends and which other
// hosts have a free one. It names only devices of the tenant of w. The text has no counts and no durations,
// because a job logs each change of it. A nil Availability appends nothing.
func (a *Availability) ExplainShortage(rules Rules, w waitqueue.Waiter, detail string) string {
	if a == nil {
		return detail
	}
	parts := []string{detail}
	for _, wanted := range a.listLacking(rules, w) {
		for _, part := range []string{a.describeNextEnd(rules, w, wanted), a.describeOtherHosts(w, wanted)} {
			if part != "" && !slices.Contains(parts, part) {
				parts = append(parts, part)
			}
		}
	}
	return strings.Join(parts, "; ")
}

// listLacking returns the selectors for which w lacks a device.
func (a *Availability) listLacking(rules Rules, w waitqueue.Waiter) []device.Selector {
	idle := NewOffer(a.idle[w.ScopeRequests[0].Scope])
	choice := Match(w.Devices, idle, func(d *Device) bool { return rules.MayUse(w, d) && a.isFreeFor(w, d) })
	if choice.IsComplete() { // some of them have been taken since the scan
		clear(choice)
	}
	return choice.listLacking(w.Devices)
}

func (a *Availability) isFreeFor(w waitqueue.Waiter, d *Device) bool {
	occupancy, isInService := a.occupancies[d]
	return isInService && (!occupancy.IsBusy || occupancy.KeptFor == w.ID)
}

// describeNextEnd names the lease that ends first. It returns "" if a busy device has no planned end, because
// that one may be free much sooner.
func (a *Availability) describeNextEnd(rules Rules, w waitqueue.Waiter, wanted device.Selector) string {
	var first Occupancy
	for d := range a.inventory.OfferPool(w.ScopeRequests[0].Scope)(wanted) {
		occupancy, isInService := a.occupancies[d]
		if !isInService || a.isFreeFor(w, d) || !rules.MayUse(w, d) {
			continue
		}
		if occupancy.EndsAt.IsZero() {
			return ""
		}
		if first.Device == nil || occupancy.EndsAt.Before(first.EndsAt) {
			first = occupancy
		}
	}
	if first.Device == nil {
		return ""
	}
	return fmt.Sprintf("%s is held by %s, whose lease is due to end at %s", first.Device.Scope, first.Holder, timetext.Format(first.EndsAt.UTC()))
}

// describeOtherHosts names the nodes of the free devices that the node of w cannot reach, or returns "".
func (a *Availability) describeOtherHosts(w waitqueue.Waiter, wanted device.Selector) string {
	var hosts []string
	for _, d := range a.idle[w.ScopeRequests[0].Scope] {
		isElsewhere := !d.isReachable(w.Node)
		if isElsewhere && wanted.Matches(d.Labels) && a.isFreeFor(w, d) {
			hosts = append(hosts, d.Nodes...)
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	slices.Sort(hosts)
	names := safetext.JoinFirst(slices.Compact(hosts), maxNamedHosts, ", ")
	return fmt.Sprintf("devices with %s are free on other hosts (%s), and only a job that starts there gets them", wanted, names)
}
