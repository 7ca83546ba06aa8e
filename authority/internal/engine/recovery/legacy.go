package recovery

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
)

// A replica of 0.3 knows no marks. It reads four of them from EndedBy, where package lease writes them
// too. It must compute the same digests as this release, and it rejects a check-in with the field marks.

// addLegacyMarks adds the marks of a lease in the form that every release has. Other marks are left out.
func (d digest) addLegacyMarks(l *lease.Lease) digest { return d.addText(l.EndedBy) }

// omitLegacyMarks removes the marks that EndedBy stands for. Marks of a later release stay.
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
	l.Claims = mapCopies(l.Claims, change)
	l.Commits = slices.Clone(l.Commits)
	for i := range l.Commits {
		changes := &l.Commits[i].Changes
		changes.Leases = mapCopies(changes.Leases, change)
	}
	return l
}

// omitUnchangedLowerings leaves the lowering of a scope only in the commit that has made it, because a
// replica of 0.3 rejects a check-in with one. keepLowerings puts it back.
func (l Lost) omitUnchangedLowerings() Lost {
	l.Commits = slices.Clone(l.Commits)
	for i := range l.Commits {
		changes := &l.Commits[i].Changes
		changes.Scopes = slices.Clone(changes.Scopes)
		for j, rec := range changes.Scopes {
			isLowering := func(a lease.Audit) bool {
				return a.Action == lease.ActionOrdinalLowered && a.Scope == rec.Scope.String()
			}
			if !slices.ContainsFunc(changes.Audit, isLowering) {
				changes.Scopes[j].Lowering = lease.Lowering{}
			}
		}
	}
	return l
}

// keepLowerings returns the records of a commit, each with the lowering that it had before if it has none.
func (s *replayState) keepLowerings(records []lease.Record) []lease.Record {
	records = slices.Clone(records)
	for i, rec := range records {
		if rec.Lowering == (lease.Lowering{}) {
			records[i].Lowering = s.scopes.getOr(rec.Scope, s.loaded.Scopes[rec.Scope.ID()]).Lowering
		}
	}
	return records
}

// detachListings returns l without the listings of devices, and a trailer with them. A replica of 0.3 would
// reject them in a check-in, and does not read what follows it. Without any listing the trailer is empty.
func (l Lost) detachListings() (_ Lost, trailer []byte) {
	var listings []string
	l = l.mapListings(func(listing string) string {
		listings = append(listings, listing)
		return ""
	})
	if strings.Join(listings, "") != "" {
		trailer, _ = json.Marshal(listings) // texts always encode
	}
	return l, trailer
}

// attachListings reverses detachListings. The decoder has read the check-in.
func (l Lost) attachListings(trailer *json.Decoder) (Lost, error) {
	if !trailer.More() {
		return l, nil
	}
	var listings []string
	if err := trailer.Decode(&listings); err != nil {
		return Lost{}, err
	}
	return l.mapListings(func(string) (next string) {
		if len(listings) > 0 {
			next, listings = listings[0], listings[1:]
		}
		return next
	}), nil
}

// mapListings returns l with a changed listing in each lease and scope. It visits them in a fixed order.
func (l Lost) mapListings(change func(string) string) Lost {
	l = l.mapLeases(func(held *lease.Lease) {
		listing := change(inventory.ListingOfLease(*held))
		*held = inventory.MarkLease(*held, listing)
	})
	for i := range l.Commits {
		changes := &l.Commits[i].Changes
		changes.Scopes = slices.Clone(changes.Scopes)
		for j := range changes.Scopes {
			changes.Scopes[j].Listing = change(changes.Scopes[j].Listing)
		}
	}
	return l
}
