package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Join notes that two authorities share their scopes from now on.
func (j *Judge) Join(other *Judge) { j.partner, other.partner = other, j }

// listLedgers returns what is known of a scope at this site, and at the other one.
func (j *Judge) listLedgers(s scope.Scope) []*ledger {
	if j.partner == nil {
		return []*ledger{j.ledgerOf(s)}
	}
	return []*ledger{j.ledgerOf(s), j.partner.ledgerOf(s)}
}

// TakenOver notes that a scope has changed its site without a word of the former one.
func (j *Judge) TakenOver(s scope.Scope) {
	for _, of := range j.listLedgers(s) {
		of.unseen = of.policy.OnUncleanEnd != lease.FreeAfter
		for _, g := range of.all {
			delete(j.copied, g)
		}
	}
}

// Crossed notes two take-overs in a row of which the second is not above the first. The order of the
// epochs of a scope is not promised from then on.
func (j *Judge) Crossed(s scope.Scope) {
	for _, of := range j.listLedgers(s) {
		of.crossed = true
	}
}

// Unrecorded notes that nothing records the generations of a scope from this one on. No other holder may
// overlap with those of this site under them, but their epochs may come again, and nobody knows what they left.
func (j *Judge) Unrecorded(s scope.Scope, from epoch.Generation) {
	for _, g := range j.ledgerOf(s).all {
		if g.lease.Epoch.Generation() >= from {
			g.unrecorded, g.excused = true, true
		}
	}
}

// TakeOverLost notes that nothing records a take-over, so nobody knows that there is something to look at.
func (j *Judge) TakeOverLost(s scope.Scope) {
	for _, of := range j.listLedgers(s) {
		of.unseen = false
	}
}

// LookedAfterTakeOver notes that a person has checked a scope at the provider before opening its domain.
// That says nothing about those who hold it here now. The person looks for what was in flight, and does not
// find an earlier call that had blocked the scope before the last copy.
func (j *Judge) LookedAfterTakeOver(s scope.Scope) {
	held := j.ledgerOf(s).held
	for _, of := range j.listLedgers(s) {
		of.traces = slices.DeleteFunc(of.traces, func(t trace) bool { return !slices.Contains(held, t.under) && !j.copied[t.under] })
		for _, t := range of.traces {
			if j.copied[t.under] {
				j.overlooked = append(j.overlooked, t.under)
			}
		}
		of.unseen = false
		j.noteCheck(of)
	}
}

// checkOtherSite judges a grant against all that the other site has granted in the scope, in whichever
// slot: its epoch is higher (I2), nothing acts there any more (I5), and nothing is unknown (I6, S10).
func (j *Judge) checkOtherSite(g *Grant) {
	if j.partner == nil {
		return
	}
	g.unrecorded = slices.ContainsFunc(g.ledger.all, func(earlier *Grant) bool { // a receipt has brought it back for this scope alone
		return earlier.unrecorded && earlier.lease.Epoch.Generation() == g.lease.Epoch.Generation()
	})
	there := j.partner.ledgerOf(g.lease.Scope)
	for _, earlier := range there.all {
		if was, is := earlier.lease.Epoch, g.lease.FirstEpoch(); was >= is && !earlier.unrecorded && !there.crossed {
			j.Break("I2", "%s has epoch %d of generation %d, and %s at the other site had %d of %d",
				g, is.Counter(), is.Generation(), earlier, was.Counter(), was.Generation())
		}
		if earlier.successor == nil {
			earlier.successor = g
		}
	}
	if g.lease.Purpose != lease.Work || g.lease.State == lease.Ended {
		return
	}
	j.checkNoKeepAtOtherSite(g, there)
	j.checkNoReservationAtOtherSite(g)
	if g.ledger.unseen {
		j.Break("S10", "%s is granted after a take-over, and nobody has looked at the scope", g)
	}
	for _, t := range there.traces {
		if !t.under.isExcused() && t.under.lost != everywhere && !t.isLeftOnUnlistedName(g) {
			j.Break("I6", "%s is granted over what %s has left at the other site", g, t.under)
		}
	}
}
