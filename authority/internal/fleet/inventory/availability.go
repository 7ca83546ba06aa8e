package inventory

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/generic/textlist"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/moment"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// maxNamedHosts bounds the hosts in the reason of a wait.
const maxNamedHosts = 5

// Availability has the use of each device that is in service. It may be some seconds old, so it is only for messages.
type Availability map[scope.Scope]Use

// Use says what keeps a device that is in service from a job. The zero value is a free device.
type Use struct {
	IsBusy  bool
	KeptFor string       // the id of the request for any device for which it is set aside
	Holder  lease.Holder // of the lease that ends at EndsAt
	EndsAt  time.Time    // the planned end of its lease; zero: none
}

// DescribeShortage says that w has found too few free devices.
func DescribeShortage(w waitqueue.Waiter) string {
	selectors := strings.Join(slices.Compact(w.Selectors()), " or with ")
	if len(w.Devices) > 1 {
		return "too few devices with " + selectors + " are free"
	}
	return "no device with " + selectors + " is free"
}

// DescribeWait says why w waits: for each device that it lacks, when the loan ahead of it ends, and which
// other hosts have a free one. It has no counts and no durations, because a job logs each change of the text.
func (a Availability) DescribeWait(inv *Inventory, rules Rules, w waitqueue.Waiter) string {
	offer := inv.OfferPool(w.Asks[0].Scope)
	choice := Match(w.Devices, offer, func(d *Device) bool { return a.isFreeFor(w, d) && rules.MayUse(w, d) })
	parts := []string{DescribeShortage(w)}
	for _, wanted := range choice.listLacking(w.Devices) {
		matching := slices.Collect(offer(wanted))
		for _, part := range []string{a.describeNextEnd(rules, w, matching), a.describeOtherHosts(w, wanted, matching)} {
			if part != "" && !slices.Contains(parts, part) {
				parts = append(parts, part)
			}
		}
	}
	return strings.Join(parts, "; ")
}

func (a Availability) isFreeFor(w waitqueue.Waiter, d *Device) bool {
	use, isInService := a[d.Scope]
	return isInService && (!use.IsBusy || use.KeptFor == w.ID)
}

// describeNextEnd names the lease that ends first. It returns "" if a busy device has no planned end, because
// that one may be free much sooner.
func (a Availability) describeNextEnd(rules Rules, w waitqueue.Waiter, devices []*Device) string {
	var first *Device
	for _, d := range devices {
		use, isInService := a[d.Scope]
		if !isInService || a.isFreeFor(w, d) || !rules.MayUse(w, d) {
			continue
		}
		if use.EndsAt.IsZero() {
			return ""
		}
		if first == nil || use.EndsAt.Before(a[first.Scope].EndsAt) {
			first = d
		}
	}
	if first == nil {
		return ""
	}
	use := a[first.Scope]
	return fmt.Sprintf("%s is held by %s, whose lease is due to end at %s", first.Scope, use.Holder, moment.Format(use.EndsAt.UTC()))
}

// describeOtherHosts names the nodes of the free devices that the node of w cannot reach, or returns "".
func (a Availability) describeOtherHosts(w waitqueue.Waiter, wanted device.Selector, devices []*Device) string {
	var hosts []string
	for _, d := range devices {
		if a.isFreeFor(w, d) && !d.isReachable(w.Node) {
			hosts = append(hosts, d.Nodes...)
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	slices.Sort(hosts)
	names := textlist.JoinFirst(slices.Compact(hosts), maxNamedHosts, ", ")
	return fmt.Sprintf("devices with %s are free on other hosts, which node %s cannot use: %s", wanted, w.Node, names)
}
