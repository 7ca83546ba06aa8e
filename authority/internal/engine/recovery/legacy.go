package recovery

import (
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// A replica of 0.3 knows no marks. It reads four of them from EndedBy, where package lease writes them
// too. It must compute the same digests as this release, and it rejects a check-in with the field marks.

// addLegacyMarks adds the marks of a lease in the form that every release has. Other marks are left out.
func (d digest) addLegacyMarks(l *lease.Lease) digest { return d.addText(l.EndedBy) }

// omitLegacyMarks removes the marks that EndedBy stands for. Those of a later release stay.
func omitLegacyMarks(l *lease.Lease) {
	marks := maps.Clone(l.CurrentMarks())
	l.Marks = nil
	for implied := range l.CurrentMarks() {
		delete(marks, implied)
	}
	l.Marks = marks
}

// restoreLegacyMarks reverses omitLegacyMarks.
func restoreLegacyMarks(l *lease.Lease) { l.Marks = l.CurrentMarks() }

// mapLeases returns l with a changed copy of each lease. The log shares the originals.
func (l Lost) mapLeases(change func(*lease.Lease)) Lost {
	changeAll := func(leases []lease.Lease) []lease.Lease {
		leases = slices.Clone(leases)
		for i := range leases {
			change(&leases[i])
		}
		return leases
	}
	l.Claims = changeAll(l.Claims)
	l.Commits = slices.Clone(l.Commits)
	for i := range l.Commits {
		changes := &l.Commits[i].Changes
		changes.Leases = changeAll(changes.Leases)
	}
	return l
}
