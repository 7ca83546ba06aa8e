package decide

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// This file keeps a change of the inventory from changing which device a lease stands for.

// checkStillListed refuses new work on a device that is in use and has left the inventory. The job would get
// the name without labels, while another job gets the device under its new name.
func (s *txDevices) checkStillListed(w waitqueue.Waiter, sc scope.Scope) *lease.Answer {
	id := s.tx.scopeID(sc)
	before, held := s.tx.loaded.Scopes[id], s.tx.loaded.Leases[id] // this transaction may have ended the use
	if device.IsQueue(sc) || listingInUse(before, held) == "" || s.inventory.Find(sc) != nil {
		return nil
	}
	queue, _ := device.Queue(sc.Tenant()) // the tenant of a scope is valid
	isKeptForIt := slices.ContainsFunc(held, func(l lease.Lease) bool { return l.KeptFor(w.Lineage) })
	continuesUse := w.Purpose != lease.Work || w.Heir || isKeptForIt
	if continuesUse || len(s.inventory.Pool(queue)) == 0 {
		return nil
	}
	return &lease.Answer{
		Code:   lease.Rejected,
		Reason: lease.NeverFits,
		Detail: fmt.Sprintf("%s has left the inventory; see `forgeyard devices` for the present names", sc),
	}
}

// checkDeviceName refuses new work on a device name outside the inventory. It runs at each attempt to grant,
// so it also ends a request that has waited.
func (s *txDevices) checkDeviceName(p lease.Policy, c lease.Case, w waitqueue.Waiter) *lease.Answer {
	sc := c.Scope.Scope
	if sc.Kind() != scope.Device || w.Purpose != lease.Work || s.continuesUse(w, sc) {
		return nil
	}
	mayAcquire := func(other scope.Scope) bool { return s.known.MayAcquire(w.Node, other) == nil }
	if err := s.inventory.CheckName(sc, p, mayAcquire); err != nil {
		return &lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: err.Error()}
	}
	return nil
}

// continuesUse reports whether w can take a device over from its holder, or from a keep.
func (s *txDevices) continuesUse(w waitqueue.Waiter, sc scope.Scope) bool {
	id := s.tx.scopeID(sc)
	held := slices.Concat(s.tx.loaded.Leases[id], s.tx.leasesOf(id)) // this transaction may have ended the lease, or made the keep
	return slices.ContainsFunc(held, func(l lease.Lease) bool {
		isOfItsPipeline := w.Lineage != "" && lease.PartOf(w.Lineage, l.Lineage)
		return w.Heir || l.KeptFor(w.Lineage) || w.IfKept && isOfItsPipeline
	})
}

// findWithholdReason returns why a device cannot begin a new use although it is free, or "".
func (s *txDevices) findWithholdReason(sc scope.Scope) string {
	d := s.inventory.Find(sc)
	if d == nil || s.known.Surveys == nil || s.listingInUseOf(sc) != "" {
		return ""
	}
	if _, locked := s.tx.ids[s.inventory.QueueOf(d)]; !locked { // its record has the version of the inventory
		return "its queue is served first"
	}
	for _, alias := range s.known.aliasesOf(d) {
		_, locked := s.tx.ids[alias.Scope]
		mayBeInUse := !locked || s.hasOutdatedListing(alias.Scope)
		if mayBeInUse && alias.Withholds(s.tx.scopeRecord(alias.Scope).State, s.tx.scopeRecord(sc).Epoch > 0) {
			return alias.Describe()
		}
	}
	return ""
}

// isSelectable reports whether a request for the labels of a locked device may get it.
func (s *txDevices) isSelectable(d *inventory.Device) bool {
	return !s.hasOutdatedListing(d.Scope) && s.findWithholdReason(d.Scope) == ""
}

func (s *txDevices) hasOutdatedListing(sc scope.Scope) bool {
	return s.inventory.IsOutdated(sc, s.listingInUseOf(sc))
}

// listingInUseOf returns the listing that the next lease of a device inherits, or "".
func (s *txDevices) listingInUseOf(sc scope.Scope) string {
	stored := s.tx.scopeRecord(sc)
	if slices.Contains(s.passedOn, sc) && !inventory.IsUnlisted(stored.Listing) {
		return stored.Listing
	}
	return listingInUse(stored, s.tx.leasesOf(s.tx.scopeID(sc)))
}

// listingInUse ignores the listing of a free device. Data 0.3: it has left such listings behind.
func listingInUse(rec lease.Record, held []lease.Lease) string {
	isFree := rec.State == lease.Open && len(held) == 0
	if isFree || inventory.IsUnlisted(rec.Listing) {
		return ""
	}
	return rec.Listing
}

// addListing copies the listing of a device into its grant. If the grant continues an earlier use, the listing
// comes from that use, and otherwise from the inventory. It also marks the grant of an untied device.
func (s *txDevices) addListing(f lease.Facts, ch *lease.Change, granted *lease.Lease) {
	sc := granted.Scope
	if sc.Kind() != scope.Device || device.IsQueue(sc) {
		return
	}
	d := s.inventory.Find(sc)
	if !d.IsTiedTo(granted.Node) {
		markGrant(ch, granted, lease.Lease.MarkUntied)
	}
	listing := s.listingInUseOf(sc)
	if d != nil && listing == "" {
		s.requireSurvey(f, d)
		listing = s.inventory.ListingOf(sc)
	}
	ch.Scope.Listing = listing
	if listing == "" {
		return
	}
	markGrant(ch, granted, func(l lease.Lease) lease.Lease { return inventory.MarkLease(l, listing) })
	granted.Labels = s.inventory.LabelsOfLease(*granted)
}

// dropEndedListing removes the listing of a device that has become free. A data loss closes free devices
// too, and their reset must not go to an address of long ago.
func (s *txDevices) dropEndedListing(sc scope.Scope) {
	if sc.Kind() != scope.Device || device.IsQueue(sc) {
		return
	}
	rec := s.tx.scopeRecord(sc)
	if rec.Listing != "" && !inventory.IsUnlisted(rec.Listing) && s.listingInUseOf(sc) == "" {
		rec.Listing = ""
		s.tx.scopes.put(s.tx.scopeID(sc), rec)
	}
}
