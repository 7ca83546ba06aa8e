package decide

import (
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// This file keeps a change of the configuration from changing what a lease stands for.

// admitUnderTerms is Admit, and also protects the leases that were granted under another configuration.
func (s *txState) admitUnderTerms(f lease.Facts, c lease.Case, w waitqueue.Waiter, a waitqueue.Ask) (lease.Answer, bool) {
	if refused := s.checkStillListed(w, a.Scope); refused != nil {
		return *refused, false
	}
	p := s.policyOf(a.Scope)
	if refused := s.checkDeviceName(p, c, w); refused != nil {
		return *refused, false
	}
	answer, ok := f.Admit(p, c, w.Request(a))
	if !ok {
		return answer, false
	}
	if holder, found := findHolderWithLimit(p, c, a); found {
		return lease.Answer{Code: lease.Busy, Holder: f.Summarize(holder, c.Sessions[holder.Session]), Epoch: c.Scope.Epoch}, false
	}
	if why := s.findWithholdReason(a.Scope); why != "" {
		s.scheduleQueueCheck(a.Scope, f.Now.Add(poolRecheck)) // the release of an alias does not lock this scope
		return lease.Answer{Code: lease.Busy, Detail: why, Epoch: c.Scope.Epoch}, false
	}
	return answer, true
}

// markParallel is on a lease that has units although its policy lets other jobs run beside it.
const markParallel lease.Mark = "parallel"

// findHolderWithLimit returns a job that keeps a request without units from running beside it. That job was
// granted its units under a policy with a limit, and relies on it.
func findHolderWithLimit(p lease.Policy, c lease.Case, a waitqueue.Ask) (lease.Lease, bool) {
	if p.Slots() > 0 && (a.Units > 0 || isParallelByRequest(p, a.Scope)) {
		return lease.Lease{}, false
	}
	for _, l := range c.Leases {
		_, admitsOthers := l.Marks[markParallel]
		worksWithUnits := l.Purpose == lease.Work && l.Units() > 0 && !l.IsKeep()
		if worksWithUnits && !admitsOthers {
			return l, true
		}
	}
	return lease.Lease{}, false
}

// isParallelByRequest reports whether a request without units has chosen that by its own mode. In a workflow
// group it can do so without any change of the policy.
func isParallelByRequest(p lease.Policy, sc scope.Scope) bool {
	return sc.Kind() == scope.WorkflowGroup && p.Mode != lease.ModeAllowParallel
}

// addParallelMark marks the grant to a job that overrides the mode allow-parallel of its policy.
func addParallelMark(p lease.Policy, ch *lease.Change, granted *lease.Lease) {
	if p.Mode != lease.ModeAllowParallel || granted.Purpose != lease.Work || !granted.Exclusive {
		return
	}
	addGrantMark(ch, granted, markParallel, "")
}

// addGrantMark is markGrant for a mark that only this package reads.
func addGrantMark(ch *lease.Change, granted *lease.Lease, mark lease.Mark, value string) {
	markGrant(ch, granted, func(l lease.Lease) lease.Lease {
		marks := lease.Marks{mark: value}
		maps.Copy(marks, l.Marks)
		l.Marks = marks
		return l
	})
}

// markGrant applies addMark to both copies of a granted lease: the one that ch stores, and the one in the response.
func markGrant(ch *lease.Change, granted *lease.Lease, addMark func(lease.Lease) lease.Lease) {
	for i, l := range ch.Leases {
		if l.ID == granted.ID {
			ch.Leases[i] = addMark(l)
		}
	}
	*granted = addMark(*granted)
}

// checkStillListed refuses new work on a device that is in use and has left the inventory. The job would get
// the name without labels, while another job gets the device under its new name.
func (s *txState) checkStillListed(w waitqueue.Waiter, sc scope.Scope) *lease.Answer {
	id := s.scopeID(sc)
	inv := s.currentInventory()
	before, held := s.loaded.Scopes[id], s.loaded.Leases[id] // this transaction may have ended the use
	if device.IsQueue(sc) || listingInUse(before, held) == "" || inv.Find(sc) != nil {
		return nil
	}
	queue, _ := device.Queue(sc.Tenant()) // the tenant of a scope is valid
	isKeptForIt := slices.ContainsFunc(held, func(l lease.Lease) bool { return l.KeptFor(w.Lineage) })
	continuesUse := w.Purpose != lease.Work || w.Heir || isKeptForIt
	if continuesUse || len(inv.Pool(queue)) == 0 {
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
func (s *txState) checkDeviceName(p lease.Policy, c lease.Case, w waitqueue.Waiter) *lease.Answer {
	sc := c.Scope.Scope
	if sc.Kind() != scope.Device || w.Purpose != lease.Work || s.continuesUse(w, sc) {
		return nil
	}
	mayAcquire := func(other scope.Scope) bool { return s.decider.Devices.MayAcquire(w.Node, other) == nil }
	if err := s.currentInventory().CheckName(sc, p, mayAcquire); err != nil {
		return &lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: err.Error()}
	}
	return nil
}

// continuesUse reports whether w can take a device over from its holder, or from a keep.
func (s *txState) continuesUse(w waitqueue.Waiter, sc scope.Scope) bool {
	id := s.scopeID(sc)
	held := slices.Concat(s.loaded.Leases[id], s.leasesOf(id)) // this transaction may have ended the lease, or made the keep
	return slices.ContainsFunc(held, func(l lease.Lease) bool {
		isOfItsPipeline := w.Lineage != "" && lease.PartOf(w.Lineage, l.Lineage)
		return w.Heir || l.KeptFor(w.Lineage) || w.IfKept && isOfItsPipeline
	})
}

// findWithholdReason returns why a device cannot begin a new use although it is free, or "".
func (s *txState) findWithholdReason(sc scope.Scope) string {
	d := s.currentInventory().Find(sc)
	if d == nil || s.decider.Devices.Surveys == nil || s.listingInUseOf(sc) != "" {
		return ""
	}
	if _, locked := s.ids[s.currentInventory().QueueOf(d)]; !locked { // its record has the version of the inventory
		return "its queue is served first"
	}
	for _, alias := range s.decider.Devices.aliasesOf(d) {
		_, locked := s.ids[alias.Scope]
		mayBeInUse := !locked || s.hasOutdatedListing(alias.Scope)
		if mayBeInUse && alias.Withholds(s.scopeRecord(alias.Scope).State, s.scopeRecord(sc).Epoch > 0) {
			return alias.Describe()
		}
	}
	return ""
}

// isSelectable reports whether a request for the labels of a locked device may get it.
func (s *txState) isSelectable(d *inventory.Device) bool {
	return !s.hasOutdatedListing(d.Scope) && s.findWithholdReason(d.Scope) == ""
}

func (s *txState) hasOutdatedListing(sc scope.Scope) bool {
	return s.currentInventory().IsOutdated(sc, s.listingInUseOf(sc))
}

// listingInUseOf returns the listing that the next lease of a device inherits, or "".
func (s *txState) listingInUseOf(sc scope.Scope) string {
	stored := s.scopeRecord(sc)
	if slices.Contains(s.devices.passedOn, sc) && !inventory.IsUnlisted(stored.Listing) {
		return stored.Listing
	}
	return listingInUse(stored, s.leasesOf(s.scopeID(sc)))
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
// comes from that use, and otherwise from the inventory.
func (s *txState) addListing(f lease.Facts, ch *lease.Change, granted *lease.Lease) {
	sc := granted.Scope
	inv := s.currentInventory()
	if sc.Kind() != scope.Device || device.IsQueue(sc) {
		return
	}
	listing := s.listingInUseOf(sc)
	if d := inv.Find(sc); d != nil && listing == "" {
		s.requireSurvey(f, d)
		listing = inv.ListingOf(sc)
	}
	ch.Scope.Listing = listing
	if listing == "" {
		return
	}
	markGrant(ch, granted, func(l lease.Lease) lease.Lease { return inventory.MarkLease(l, listing) })
	granted.Labels = inv.LabelsOfLease(*granted)
}

// dropEndedListing removes the listing of a device that has become free. A data loss closes free devices
// too, and their reset must not go to an address of long ago.
func (s *txState) dropEndedListing(sc scope.Scope) {
	if sc.Kind() != scope.Device || device.IsQueue(sc) {
		return
	}
	rec := s.scopeRecord(sc)
	if rec.Listing != "" && !inventory.IsUnlisted(rec.Listing) && s.listingInUseOf(sc) == "" {
		rec.Listing = ""
		s.scopes.put(s.scopeID(sc), rec)
	}
}

// passOn ends leases and grants w in one step. No reset runs in between, so its devices keep their listings.
func (s *txState) passOn(f lease.Facts, ends []validatedChange, session string, w waitqueue.Waiter) {
	for _, end := range ends {
		if slices.Contains(w.Scopes(), end.scope) {
			s.devices.passedOn = append(s.devices.passedOn, end.scope)
		}
		s.applyValidated(end, session)
	}
	s.grantAllScopes(f, w)
	for _, end := range ends {
		if slices.Contains(s.devices.passedOn, end.scope) {
			s.closeIfUnitsAreLeft(f, end)
		}
	}
	s.devices.passedOn = nil
}
