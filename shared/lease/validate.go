package lease

import (
	"fmt"
	"slices"
)

// Validate checks that ch may be written over c:
//
//   - no slot has two owners (I1),
//   - the epoch never falls, and a new lease raises it (I2),
//   - each lease takes only a step that is allowed,
//   - a session whose set has changed has a new set version (DESIGN 3, Session 4).
//
// It returns the case as ch leaves it. An error is a defect of a rule; the transaction must not commit.
func Validate(c Case, ch Change) (Case, error) {
	after := c.Apply(ch)
	return after, validateChange(c, ch, after)
}

func validateChange(c Case, ch Change, after Case) error {
	if after.Scope.Epoch < c.Scope.Epoch {
		return fmt.Errorf("lease: scope %s: epoch falls from %d to %d", c.Scope.Scope, c.Scope.Epoch, after.Scope.Epoch)
	}
	if err := validateHolders(after); err != nil {
		return err
	}
	mustBeClosed := len(after.Unsettled) > 0 || after.Scope.Forgotten
	if after.Scope.State == Open && mustBeClosed {
		return fmt.Errorf("lease: scope %s: open with %d unsettled leases, forgotten %t (I6)",
			after.Scope.Scope, len(after.Unsettled), after.Scope.Forgotten)
	}
	before := c.findRowsBefore(ch)
	for _, l := range ch.Leases {
		old, known := before[l.ID]
		if !known && c.isConvertedUse(l) { // validateHolders has shown that its delegation ends
			continue
		}
		var err error
		if known {
			err = validateLeaseTransition(old, l)
		} else {
			err = validateNewLease(c, after.Scope, l)
		}
		if err != nil {
			return err
		}
		if err := validateSetVersion(c, after, old, known, l); err != nil {
			return err
		}
	}
	return nil
}

// findRowsBefore returns, by id, the leases of c that ch replaces.
func (c Case) findRowsBefore(ch Change) map[string]Lease {
	isReplaced := indexKeys(ch.Leases, leaseID)
	before := make(map[string]Lease, len(ch.Leases))
	for _, known := range [][]Lease{c.Leases, c.Unsettled} {
		for i := range known {
			if isReplaced(known[i].ID) {
				before[known[i].ID] = known[i]
			}
		}
	}
	return before
}

func validateHolders(after Case) error {
	for _, l := range after.Leases {
		if l.Epoch > after.Scope.Epoch {
			return fmt.Errorf("lease: %s: epoch %d above its scope's %d", l.ID, l.Epoch, after.Scope.Epoch)
		}
	}
	if err := checkOneOwnerPerSlot(after.Leases); err != nil {
		return fmt.Errorf("lease: scope %s: %w (I1)", after.Scope.Scope, err)
	}
	return nil
}

// checkOneOwnerPerSlot checks that no slot is held twice, that no units are held beside an exclusive
// lease, and that only shared leases are held beside a shared one. A keep that admits them does not count.
func checkOneOwnerPerSlot(leases []Lease) error {
	leases = withoutAdmittingKeep(leases)
	holder := make(map[int]string, len(leases))
	exclusive := ""
	for _, l := range leases {
		for _, slot := range l.Slots {
			if other, twice := holder[slot]; twice {
				return fmt.Errorf("leases %s and %s both hold slot %d", other, l.ID, slot)
			}
			holder[slot] = l.ID
		}
		if l.Exclusive {
			exclusive = l.ID
		}
	}
	if exclusive != "" && len(holder) > 1 {
		return fmt.Errorf("lease %s is exclusive, and %d slots are held", exclusive, len(holder))
	}
	shared := slices.IndexFunc(leases, Lease.IsShared)
	ordinary := slices.IndexFunc(leases, Lease.hasOrdinarySlot)
	if shared >= 0 && ordinary >= 0 {
		return fmt.Errorf("lease %s is shared, and lease %s is not", leases[shared].ID, leases[ordinary].ID)
	}
	return nil
}

// admitsLostGrant reports whether l may come back under its former epoch: it is reclaimed work, and the
// store knows neither its epoch nor a successor.
func (c Case) admitsLostGrant(l Lease) bool {
	isReclaimedWork := l.isNewlyReclaimed() && l.Purpose == Work && !l.Confirm
	if !isReclaimedWork || c.Scope.State == Quarantined {
		return false
	}
	contradicts := func(other Lease) bool {
		isSuccessor := other.Epoch > l.Epoch && l.conflictsWith(other)
		return other.Epoch == l.Epoch || isSuccessor
	}
	return !slices.ContainsFunc(c.Leases, contradicts)
}

// validateNewLease checks a lease that c does not have. after is the record of the scope after the change.
func validateNewLease(c Case, after Record, l Lease) error {
	before := c.Scope
	isRestored := l.isRestored() && before.Forgotten && after.Forgotten
	returnsAfterDataLoss := isRestored || c.admitsLostGrant(l)
	if returnsAfterDataLoss && l.Epoch <= after.Epoch {
		return nil
	}
	staysOpen := before.State == Open && after.State == Open
	if l.Purpose == Work && !staysOpen {
		return fmt.Errorf("lease: %s: granted for work on a scope that is %s (I6)", l.ID, before.State)
	}
	hasNewEpoch := l.Epoch > before.Epoch && l.Epoch == after.Epoch
	if !isValidInitialState(l) || !hasNewEpoch {
		return fmt.Errorf("lease: %s: new lease in state %s with epoch %d over %d (I2)", l.ID, l.State, l.Epoch, before.Epoch)
	}
	return nil
}

// validateLeaseTransition checks the step of an existing lease from old to l.
func validateLeaseTransition(old, l Lease) error {
	isSameGrant := l.Scope == old.Scope && l.Epoch == old.Epoch
	isSameOwner := l.Session == old.Session && l.Node == old.Node && l.Holder == old.Holder
	if !isSameGrant || !isSameOwner {
		return fmt.Errorf("lease: %s: identity changed", l.ID)
	}
	if field := findChangedFixedField(&old, &l); field != "" {
		return fmt.Errorf("lease: %s: %s changed, but the stores write it only with the grant", l.ID, field)
	}
	if stateRank(l.State) >= stateRank(Draining) && l.EndReason == "" {
		return fmt.Errorf("lease: %s: %s without a reason", l.ID, l.State)
	}
	goesBack := stateRank(l.State) < stateRank(old.State)
	isReclaim := l.State == Live && old.IsReclaimable()
	if goesBack && !isReclaim {
		return fmt.Errorf("lease: %s: state goes back from %s to %s", l.ID, old.State, l.State)
	}
	return nil
}

// findChangedFixedField names a field besides the identity that only a grant may set and that differs,
// or returns "". The SQL stores do not update these columns, so they would drop the change.
func findChangedFixedField(old, l *Lease) string {
	switch {
	case !slices.Equal(l.Slots, old.Slots):
		return "Slots"
	case l.Exclusive != old.Exclusive:
		return "Exclusive"
	case l.Origin != old.Origin:
		return "Origin"
	case l.Purpose != old.Purpose:
		return "Purpose"
	case !l.AcquiredAt.Equal(old.AcquiredAt):
		return "AcquiredAt"
	case !l.ClaimBy.Equal(old.ClaimBy):
		return "ClaimBy"
	case l.Confirm != old.Confirm:
		return "Confirm"
	case l.Lineage != old.Lineage:
		return "Lineage"
	case l.Ordinal != old.Ordinal:
		return "Ordinal"
	case l.Supersedable != old.Supersedable:
		return "Supersedable"
	case l.Labels != old.Labels:
		return "Labels"
	case l.OnUncleanEnd != old.OnUncleanEnd:
		return "OnUncleanEnd"
	}
	return ""
}

// validateSetVersion requires a new set version of a session that gains a lease, loses
// one, or must stop working under one.
func validateSetVersion(c, after Case, old Lease, known bool, l Lease) error {
	before, loaded := c.Sessions[l.Session]
	drainsOrEnds := stateRank(l.State) >= stateRank(Draining) && l.State != old.State
	changesSet := !known || drainsOrEnds
	hasNewVersion := after.Sessions[l.Session].SetVersion > before.SetVersion
	if loaded && changesSet && !hasNewVersion {
		return fmt.Errorf("lease: %s: becomes %s while its session stays at set version %d", l.ID, l.State, before.SetVersion)
	}
	return nil
}

// isValidInitialState reports whether a lease may come into being in this state. Only work and an
// operator's lease can be live at once, and only a stand-in can have ended.
func isValidInitialState(l Lease) bool {
	if l.State == Ended {
		return l.standsInForTouch()
	}
	mayStartLive := l.Purpose == Work || l.isHeldByOperator()
	return l.State == Granted || (l.State == Live && mayStartLive)
}

func stateRank(s State) int {
	switch s {
	case Granted:
		return 0
	case Live:
		return 1
	case Draining:
		return 2
	case Ended:
		return 3
	}
	return -1
}
