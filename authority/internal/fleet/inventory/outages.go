package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Outages has the reason of each device that is out of service. A holder and a routine reset are no outage.
// It may be some seconds old, so it is only for messages.
type Outages map[scope.Scope]string

// ExplainWait returns w as users see it: parked, if it cannot be served before an outage ends.
// The result must not be stored.
func (o Outages) ExplainWait(inv *Inventory, rules Rules, w waitqueue.Waiter) waitqueue.Waiter {
	if len(o) == 0 || w.State != waitqueue.Waiting {
		return w
	}
	if reason := o[w.ParkedBy]; reason != "" && w.ParkedFor == lease.ScopeCleaning {
		return w.ParkClosed(w.ParkedBy, w.ParkedFor, reason) // the stored one is from before the first attempt
	}
	hasOtherReason := w.Parked != "" && w.ParkedFor != lease.ScopeCleaning
	if !w.AsksForDevices() || hasOtherReason {
		return w
	}
	missing := o.findMissingDevice(inv, rules, w)
	if missing == nil {
		return w
	}
	selectors := strings.Join(slices.Compact(w.Selectors()), " or with ")
	detail := fmt.Sprintf("too few devices with %s are in service; %s: %s", selectors, missing.Scope, o[missing.Scope])
	return w.ParkClosed(w.ScopeRequests[0].Scope, lease.ScopeCleaning, detail)
}

// CouldServe reports whether w waits by labels, and could get d.
func (r Rules) CouldServe(d *Device, w waitqueue.Waiter) bool {
	return d.FitsAnySelector(w) && r.MayUse(w, d)
}

// findMissingDevice returns a device with an outage, if the others are too few for w.
func (o Outages) findMissingDevice(inv *Inventory, rules Rules, w waitqueue.Waiter) (missing *Device) {
	choice := Match(w.Devices, inv.OfferPool(w.ScopeRequests[0].Scope), func(d *Device) bool {
		if !rules.MayUse(w, d) {
			return false
		}
		_, isOut := o[d.Scope]
		if isOut {
			missing = cmp.Or(missing, d)
		}
		return !isOut
	})
	if choice.IsComplete() {
		return nil
	}
	return missing
}
