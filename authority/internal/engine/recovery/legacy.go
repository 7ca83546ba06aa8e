package recovery

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/lease"
)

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

// detachListings returns l without the listings of devices, and a trailer with them. Without any listing the trailer
// is empty.
// Peer 0.9: it replaces every listing by that of the trailer.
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
