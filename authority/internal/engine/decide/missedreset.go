package decide

import (
	"slices"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
)

// closeIfResetWasMissed makes a free scope wait for its reset hook, if no lease of this site asked for the reset
// after its last use. It reports whether it has closed the scope.
func (s *txState) closeIfResetWasMissed(f lease.Facts, c lease.Case) bool {
	rec := c.Scope
	var why string
	switch {
	case inventory.HasSkippedReset(rec):
		rec.Listing = ""
		why = "it was used before the inventory listed it"
	case f.MayLackResetSinceTakeover(rec):
		why = "another site may have used it before the takeover"
	default:
		return false
	}
	c.Scope = rec
	return len(c.Leases) == 0 && s.closeUntilReset(f, c, why)
}

// closeIfUnitsAreLeft makes a pool wait for its reset hook, if a change has passed on a lease and its successor
// has left some of the used units to other jobs. Call it after the grant of that successor.
func (s *txState) closeIfUnitsAreLeft(f lease.Facts, applied validatedChange) {
	for _, former := range applied.change.Leases {
		isPassedOn := former.EndReason == lease.HandedOff || former.EndReason == lease.Continued
		if !isPassedOn {
			continue
		}
		c := s.buildCase(Action{Scope: applied.scope})
		var next lease.Lease
		if at := slices.IndexFunc(c.Leases, func(l lease.Lease) bool { return l.Epoch == c.Scope.Epoch }); at >= 0 {
			next = c.Leases[at]
		}
		if former.LeavesUnitsWithoutReset(next) {
			s.closeUntilReset(f, c, "the next job has not taken all units of "+former.Holder.String())
		}
	}
}

// closeUntilReset blocks an open scope that has a reset hook. It reports whether it has.
func (s *txState) closeUntilReset(f lease.Facts, c lease.Case, why string) bool {
	p := s.policyOf(c.Scope.Scope)
	if c.Scope.State != lease.Open || p.ResetHook == lease.NoResetHook {
		return false
	}
	ch, err := f.CloseForMissedReset(p, c.Scope, deriveLeaseID(f, c.Scope), why)
	if err != nil { // no epoch is left, so no grant follows either
		return false
	}
	s.applyChange(Action{Scope: c.Scope.Scope}, ch, c.Apply(ch))
	return true
}

// deriveLeaseID returns an id for the next lease of a scope. A decision may be repeated, so it is not random.
func deriveLeaseID(f lease.Facts, rec lease.Record) string {
	var id ulid.ULID
	_ = id.SetTime(ulid.Timestamp(f.Now)) // fails only after the year 10889
	return restriction.DeriveID(id, rec.Scope, rec.Epoch)
}
