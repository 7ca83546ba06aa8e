package decide

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// This file handles device names that were missing from the inventory at their first grant. Such a name is
// probably misspelt. Its jobs run with a warning, and no hook runs for it. In any doubt the hook runs.

// addUnlistedMarks completes the grant of a name that is unlisted, or was so at its last use.
func (s *txState) addUnlistedMarks(f lease.Facts, ch *lease.Change, granted *lease.Lease) {
	s.markIfUnlisted(f, ch, granted)
	s.rememberOwedReset(ch, *granted)
}

// markIfUnlisted remembers an unlisted name at its grant, and puts the warning on the lease.
func (s *txState) markIfUnlisted(f lease.Facts, ch *lease.Change, granted *lease.Lease) {
	sc := granted.Scope
	inv := s.currentInventory()
	if !inv.Omits(sc, s.policyOf(sc)) {
		return
	}
	before := s.scopeRecord(sc)
	u, isUnlisted := inventory.ReadUnlisted(before)
	if before.Epoch == 0 {
		u, isUnlisted = inventory.Unlisted{SkipsReset: true, Nearest: inv.FindNearest(sc)}, true
	}
	if !isUnlisted {
		return
	}
	knowsAllGrants := f.DataLoss == nil && f.Domains == nil
	u.Epoch = ch.Scope.Epoch
	u.SkipsReset = u.SkipsReset && knowsAllGrants
	ch.Scope.Listing = u.Encode()
	warning := s.decider.Devices.FormatWarning(inv, sc, u, granted.Node)
	markGrant(ch, granted, func(l lease.Lease) lease.Lease { return l.MarkUnlisted(warning, u.SkipsReset) })
}

// rememberOwedReset keeps a skipped reset on the record through a grant that no longer skips it, such as that of
// a job that continues a keep.
func (s *txState) rememberOwedReset(ch *lease.Change, granted lease.Lease) {
	sc := granted.Scope
	if granted.Purpose != lease.Work || granted.SkipsReset() || !inventory.HasSkippedReset(s.scopeRecord(sc)) {
		return
	}
	if s.decider.Policies(sc).ResetHook == lease.NoResetHook {
		return
	}
	u, _ := inventory.ReadUnlisted(*ch.Scope)
	u.Epoch = ch.Scope.Epoch
	u.OwesReset = true
	ch.Scope.Listing = u.Encode()
}

// removeSkippedReset returns the policy of a scope that no hook resets. After an unclean end it must not wait for one.
func (s *txState) removeSkippedReset(sc scope.Scope, p lease.Policy) lease.Policy {
	if p.OnUncleanEnd != lease.CleanAfter { // checked first, to avoid reading the record
		return p
	}
	return s.currentInventory().AdjustPolicy(s.scopeRecord(sc), p)
}

// updateUnlisted keeps what a record remembers in step with a change that was just applied to before.
func (s *txState) updateUnlisted(a Action, before lease.Record, ch lease.Change) {
	u, isUnlisted := inventory.ReadUnlisted(before)
	if !isUnlisted {
		return
	}
	rec := s.scopeRecord(a.Scope)
	if rec.Listing != before.Listing { // a grant has decided
		return
	}
	isGrantedHere := slices.ContainsFunc(ch.Leases, func(l lease.Lease) bool { return l.Epoch == rec.Epoch })
	if isGrantedHere && a.Verb != VerbReclaim { // a keep, or the lease of an operator
		u.Epoch = rec.Epoch
	}
	if a.Verb == VerbForceRelease { // it raises the epoch without a grant
		u.Epoch = rec.Epoch
	}
	if a.Verb == VerbCleaned || rec.Forgotten { // an older sidecar ignores the mark, and runs its hook
		u.SkipsReset, u.OwesReset = false, false
	}
	rec.Listing = u.Encode()
	isLeftToHook := rec.State != lease.Open || a.Verb == VerbCleaned
	if isLeftToHook && s.currentInventory().Find(a.Scope) != nil {
		rec.Listing = ""
	}
	if rec.Listing != before.Listing {
		s.scopes.put(s.scopeID(a.Scope), rec)
	}
}
