package recovery

import (
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/store"
)

// ListRestrictions returns what the check-ins forbid, with its undoings. After a failed recovery every replica
// merges that, so none has to wait for the one that knew it.
func ListRestrictions(lost []Lost) (facts []restriction.Fact) {
	for _, l := range lost {
		var known restriction.Set
		for i := range l.Commits {
			known.Learn(restriction.RowsAfter(l.Commits[i].Changes))
		}
		facts = append(facts, known.List()...)
	}
	removedAt := map[string]time.Time{}
	for _, d := range ListRemovals(lost) {
		if d.At.After(removedAt[d.key()]) {
			removedAt[d.key()] = d.At
		}
	}
	for _, d := range ListDecisions(lost) {
		n := restriction.Node{Name: d.Name, Tenants: d.Tenants, State: d.To, Reason: d.Reason, ChangedBy: d.By, ChangedAt: d.At}
		if d.To != store.NodeRemoved {
			n.AdmitFrom = removedAt[d.key()].Truncate(time.Second) // the node may have enrolled again in that second
		}
		facts = append(facts, restriction.Fact{Node: &n})
	}
	return facts
}

// keepRestrictions reduces commits that cannot be replayed to those that ListRestrictions needs.
func keepRestrictions(commits []Commit) (kept []Commit) {
	var known restriction.Set
	for i := range commits {
		ch := &commits[i].Changes
		learned := known.Learn(restriction.RowsAfter(*ch))
		if len(learned) > 0 {
			needed := store.Changes{Scopes: ch.Scopes, Leases: ch.Leases, Reservations: ch.Reservations, Audit: ch.Audit}
			kept = append(kept, Commit{At: commits[i].At, Changes: needed})
		}
	}
	return kept
}
