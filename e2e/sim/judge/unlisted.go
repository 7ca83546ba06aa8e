package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// This file says which device names need no reset. It goes by the inventories, grants and resets of the history,
// and reads none of the marks that the authority stores.

// inventory is one version of the configured devices.
type inventory struct {
	devices    []scope.Scope
	isReplaced bool // at every replica
	replacedAt time.Duration
}

func (inv inventory) omitsDevice(s scope.Scope) bool {
	return len(inv.devices) > 0 && !slices.Contains(inv.devices, s)
}

// NoteInventory notes the configured devices. Replicas may use earlier inventories until NoteReloaded.
func (j *Judge) NoteInventory(devices []scope.Scope) {
	j.inventories = append(j.inventories, inventory{devices: devices})
}

// NoteReloaded notes that every replica has the latest inventory.
func (j *Judge) NoteReloaded() {
	for i := range len(j.inventories) - 1 {
		if inv := &j.inventories[i]; !inv.isReplaced {
			inv.isReplaced, inv.replacedAt = true, j.now()
		}
	}
}

// NoteWholeHistory notes that the replicas have recovered, and have never declared a data loss. So they have also
// undone a restore that came just before the failover.
func (j *Judge) NoteWholeHistory() { j.hasLostHistory = false }

// mayBeOmitted reports whether the transaction that commits may have used an inventory without s.
// A replica reads its inventory before the transaction begins.
func (j *Judge) mayBeOmitted(s scope.Scope) bool {
	return slices.ContainsFunc(j.inventories, func(inv inventory) bool {
		mayBeInUse := !inv.isReplaced || inv.replacedAt >= j.CallBegan
		return mayBeInUse && inv.omitsDevice(s)
	})
}

// classifyName decides whether a new grant is for an unlisted name: one that is no pool, was missing from an
// inventory at every grant, and was never reset.
func (j *Judge) classifyName(g *Grant) {
	if g.lease.IsKeep() && len(g.ledger.all) > 0 { // it only prolongs the grant before it
		kept := g.ledger.all[len(g.ledger.all)-1]
		g.isUnlisted, g.maySkipReset = kept.isUnlisted, kept.maySkipReset
		return
	}
	s := g.lease.Scope
	isSingleDevice := s.Kind() == scope.Device && g.ledger.policy.Requirement == lease.Exclusive
	if !isSingleDevice || !j.mayBeOmitted(s) {
		return
	}
	showsDevice := func(earlier *Grant) bool {
		return earlier.wasReset || !earlier.isUnlisted && earlier.lease.Session != ""
	}
	for _, of := range j.listLedgers(s) {
		if slices.ContainsFunc(of.all, showsDevice) {
			return
		}
	}
	g.isUnlisted = true
	g.maySkipReset = !j.hasLostHistory && j.partner == nil // lost history or another site may know the name
}

// hasHook reports whether a reset hook has to run at the release of g.
func (g *Grant) hasHook() bool {
	return !g.judge.hooks.missingOn[g.lease.Node] && !g.maySkipReset
}

// isLeftOnUnlistedName reports whether g may meet t, because the name needed no reset then and needs none now.
func (t trace) isLeftOnUnlistedName(g *Grant) bool {
	return t.hasSkippedReset() && g.isUnlisted
}

func (t trace) hasSkippedReset() bool { return t.answered && t.under.maySkipReset }

// countFirstReset counts a reset under g that makes up for a skipped one.
func (g *Grant) countFirstReset() {
	if slices.ContainsFunc(g.ledger.traces, trace.hasSkippedReset) {
		g.judge.notes.Count(story.SkippedResetRan)
	}
}
