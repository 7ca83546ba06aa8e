package lease

import (
	"fmt"
	"slices"
)

// Validate checks that ch may be written over c: I1, I2, the step rules of a
// single lease, and that a session whose set changed has a new set version
// (DESIGN 3, Session 4). It returns the case as ch leaves it. An error is a defect
// of a rule; the transaction must not commit.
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
	if after.Scope.State == Open && (len(after.Unsettled) > 0 || after.Scope.Forgotten) {
		return fmt.Errorf("lease: scope %s: open with %d unsettled leases, forgotten %t (I6)", after.Scope.Scope, len(after.Unsettled), after.Scope.Forgotten)
	}
	before := make(map[string]Lease, len(c.Leases)+len(c.Unsettled))
	for _, l := range c.Leases {
		before[l.ID] = l
	}
	for _, l := range c.Unsettled {
		before[l.ID] = l
	}
	for _, l := range ch.Leases {
		old, known := before[l.ID]
		if !known && c.isConvertedUse(l) { // validateHolders has shown that its delegation ends
			continue
		}
		if err := validateLeaseTransition(c, after.Scope, old, known, l); err != nil {
			return err
		}
		if err := validateSetVersion(c, after, old, known, l); err != nil {
			return err
		}
	}
	return nil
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

// checkOneOwnerPerSlot checks that no slot is held twice, and that no units are held beside an exclusive
// lease.
func checkOneOwnerPerSlot(leases []Lease) error {
	holder := map[int]string{}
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
	return nil
}

// admitsLostGrant reports whether l may come back under its former epoch: it is reclaimed work, and the
// store knows neither its epoch nor a successor.
func (c Case) admitsLostGrant(l Lease) bool {
	contradicts := func(other Lease) bool {
		return other.Epoch == l.Epoch || other.Epoch > l.Epoch && l.conflictsWith(other)
	}
	return l.isNewlyReclaimed() && l.Purpose == Work && !l.Confirm && c.Scope.State != Quarantined && !slices.ContainsFunc(c.Leases, contradicts)
}

func validateLeaseTransition(c Case, is Record, old Lease, known bool, l Lease) error {
	was := c.Scope
	if !known && (l.isRestored() && was.Forgotten && is.Forgotten || c.admitsLostGrant(l)) && l.Epoch <= is.Epoch {
		return nil
	}
	if !known {
		if l.Purpose == Work && (was.State != Open || is.State != Open) {
			return fmt.Errorf("lease: %s: granted for work on a scope that is %s (I6)", l.ID, was.State)
		}
		if isValidInitialState(l) && l.Epoch > was.Epoch && l.Epoch == is.Epoch {
			return nil
		}
		return fmt.Errorf("lease: %s: new lease in state %s with epoch %d over %d (I2)", l.ID, l.State, l.Epoch, was.Epoch)
	}
	if l.Epoch != old.Epoch || l.Session != old.Session || l.Node != old.Node || l.Scope != old.Scope || l.Holder != old.Holder {
		return fmt.Errorf("lease: %s: identity changed", l.ID)
	}
	if field := findChangedFixedField(&old, &l); field != "" {
		return fmt.Errorf("lease: %s: %s changed, but the stores write it only with the grant", l.ID, field)
	}
	if stateRank(l.State) >= stateRank(Draining) && l.EndReason == "" {
		return fmt.Errorf("lease: %s: %s without a reason", l.ID, l.State)
	}
	if stateRank(l.State) < stateRank(old.State) && !(old.IsReclaimable() && l.State == Live) {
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
	was, loaded := c.Sessions[l.Session]
	moved := !known || (stateRank(l.State) >= stateRank(Draining) && l.State != old.State)
	if is := after.Sessions[l.Session]; loaded && moved && is.SetVersion <= was.SetVersion {
		return fmt.Errorf("lease: %s: becomes %s while its session stays at set version %d", l.ID, l.State, was.SetVersion)
	}
	return nil
}

// isValidInitialState reports whether a lease may come into being in this state. Only work and an
// operator's lease can be live at once.
func isValidInitialState(l Lease) bool {
	return l.State == Granted || (l.State == Live && (l.Purpose == Work || l.isHeldByOperator()))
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
