package judge

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// trace is a call or a command that the next holder must not meet.
type trace struct {
	under    *Grant
	effect   string
	answered bool // only a device keeps such a trace, until its reset
	// awaitsHook says that no hook follows by itself: its node has none, its name is unlisted, or an operator
	// has reopened the device.
	awaitsHook bool
}

// Began notes that the first byte of an effect has left.
func (g *Grant) Began(effect string) {
	g.acted = true
	if g.ledger.policy.OnUncleanEnd != lease.FreeAfter {
		g.ledger.traces = append(g.ledger.traces, trace{under: g, effect: effect})
	}
}

// Answered notes that its holder has seen the outcome of an effect.
func (g *Grant) Answered(effect string) {
	hasHook := g.hasHook()
	i := slices.Index(g.ledger.traces, trace{under: g, effect: effect})
	switch {
	case i < 0:
	case g.ledger.policy.OnUncleanEnd == lease.CleanAfter && (hasHook || g.judge.knowsHook()):
		g.ledger.traces[i].answered, g.ledger.traces[i].awaitsHook = true, !hasHook
	default:
		g.ledger.traces = slices.Delete(g.ledger.traces, i, i+1)
	}
}

// Reset notes that a reset hook has succeeded under g. It undoes what g and skipped resets have left, or under a
// lease to clean what anybody has left (DESIGN 3, ScopePolicy 3).
func (g *Grant) Reset() {
	g.wasReset = true
	g.countFirstReset()
	all := g.lease.Purpose == lease.Clean
	for _, of := range g.judge.listLedgers(g.lease.Scope) {
		of.traces = slices.DeleteFunc(of.traces, func(t trace) bool { return t.under == g || all || t.hasSkippedReset() })
		of.unseen = of.unseen && !all
	}
}

// Checked notes that a person has checked the provider, for all effects but the skipped ones. That is no reset
// of a device that has a hook.
func (j *Judge) Checked(s scope.Scope, skipped []string) {
	isChecked := func(t trace) bool { return t.answered || !slices.Contains(skipped, t.effect) }
	needsReset := j.policy(s).OnUncleanEnd == lease.CleanAfter && j.knowsHook()
	for _, of := range j.listLedgers(s) {
		for i, t := range of.traces {
			if isChecked(t) {
				of.traces[i].answered, of.traces[i].awaitsHook = true, true
			}
		}
		if !needsReset {
			of.traces = slices.DeleteFunc(of.traces, isChecked)
		}
		of.unseen = false
	}
}

// isExempt reports whether the next holder may meet t: it is under a lease that is held, or nobody has to
// answer for it.
func (t trace) isExempt(of *ledger) bool {
	return t.under.excused || t.under.lost == everywhere || slices.Contains(of.held, t.under)
}

// checkTraces judges I6: nobody is granted a scope to work while an ended lease has left a trace in
// it. A device that is handed on is taken as it is, and so are an unlisted name and a device that a node without
// a hook has kept.
func (j *Judge) checkTraces(g *Grant, endedWith []lease.Lease) {
	if g.lease.Purpose != lease.Work {
		return
	}
	for i, t := range g.ledger.traces {
		switch {
		case t.isExempt(g.ledger):
		case t.answered && t.under.lease.EndReason == lease.HandedOff && j.requests[g.lease.ID].heir:
			g.ledger.traces[i].under, g.handedOnBy = g, t.under
			g.ledger.traces[i].awaitsHook = !g.hasHook()
		case t.awaitsHook && t.isKeptFor(g, endedWith):
			g.ledger.traces[i].under = g
		case t.isLeftOnUnlistedName(g):
			g.ledger.traces[i].under, g.handedOnBy = g, t.under
			j.notes.Count(story.ResetSkipped)
		case containsLease(endedWith, t.under.lease.ID) && !t.under.overlaps(g): // a neighbour may have ended after the grant
		case !t.answered:
			j.Break("I6", "%s is granted, and nobody knows the outcome of an effect under %s", g, t.under)
		default:
			j.Break("FC-82", "%s is granted, and the device was not reset after %s", g, t.under)
		}
	}
	if !j.knowsHook() { // an heir without a hook takes it as it is
		g.ledger.traces = slices.DeleteFunc(g.ledger.traces, func(t trace) bool { return t.awaitsHook })
	}
}

// Accepted notes that a person answers for whatever the leases of a scope up to an epoch leave.
func (j *Judge) Accepted(s scope.Scope, upTo epoch.Epoch) {
	for _, g := range j.ledgerOf(s).all {
		g.excused = g.excused || g.lease.Epoch <= upTo
	}
}

func hasAuditLine(lines []lease.Audit, action string, s scope.Scope) bool {
	return slices.ContainsFunc(lines, func(a lease.Audit) bool { return a.Action == action && a.Scope == s.String() })
}
