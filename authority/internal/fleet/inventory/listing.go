package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Listing is what an inventory says about a device. The record of the device has it as JSON, from a grant
// until the device is open and has no lease.
type Listing struct {
	Labels device.Labels `json:"labels,omitempty"`
	// Keys are selectors that no other device of that inventory fits, such as its serial.
	Keys  []device.Labels `json:"keys,omitempty"`
	Nodes []string        `json:"nodes,omitempty"`
}

// ParseListing reads lease.Record.Listing of a device. A text that is no listing has no labels.
func ParseListing(text string) Listing {
	var l Listing
	if json.Unmarshal([]byte(text), &l) != nil {
		return Listing{}
	}
	return l
}

// markListing repeats the listing in a lease, because the set of a session has no records of scopes.
const markListing lease.Mark = "listing"

// MarkLease returns l with the listing of its device. An empty listing removes it.
func MarkLease(l lease.Lease, listing string) lease.Lease {
	if listing == ListingOfLease(l) {
		return l
	}
	marks := lease.Marks{}
	maps.Copy(marks, l.Marks) // the copies of a lease share its marks
	marks[markListing] = listing
	if listing == "" {
		delete(marks, markListing)
	}
	l.Marks = marks
	return l
}

// ListingOfLease returns "" for a keep and for a scope outside the inventory. Data 0.3: its grants have none.
func ListingOfLease(l lease.Lease) string { return l.Marks[markListing] }

// LabelsOfLease returns the labels that the holder of l gets.
func (inv *Inventory) LabelsOfLease(l lease.Lease) device.Labels {
	if listing := ListingOfLease(l); listing != "" && listing != inv.ListingOf(l.Scope) {
		return ParseListing(listing).Labels
	}
	return inv.LabelsOf(l.Scope)
}

// ListingOf returns the listing of a device as text, or "" if the inventory does not have it.
func (inv *Inventory) ListingOf(s scope.Scope) string {
	if inv == nil {
		return ""
	}
	return inv.listings[s]
}

// IsOutdated reports whether s has a listing, and the inventory has dropped s or given it other labels.
func (inv *Inventory) IsOutdated(s scope.Scope, listing string) bool {
	if listing == "" || IsUnlisted(listing) || listing == inv.ListingOf(s) {
		return false
	}
	d := inv.Find(s)
	return d == nil || d.Labels != ParseListing(listing).Labels
}

// WasOfOtherNodes reports whether a device that has left the inventory was listed for other nodes only.
func (inv *Inventory) WasOfOtherNodes(r lease.Record, node string) bool {
	former := Device{Scope: r.Scope, Nodes: ParseListing(r.Listing).Nodes}
	return inv.Find(r.Scope) == nil && former.CheckReachable(node) != nil
}

// DigestOf identifies the names and labels of the devices of a queue, in whatever order.
func (inv *Inventory) DigestOf(queue scope.Scope) string { return inv.digests[queue] }

// indexPool computes the digest of a queue, and the listings of its devices.
func (inv *Inventory) indexPool(queue scope.Scope) {
	pool := slices.SortedFunc(slices.Values(inv.pools[queue]), func(a, b *Device) int { return a.Scope.Compare(b.Scope) })
	index := inv.byLabel[queue]
	digest := sha256.New()
	for _, d := range pool {
		text, _ := json.Marshal(Listing{Labels: d.Labels, Keys: index.findKeys(d), Nodes: d.Nodes}) // texts always encode
		inv.listings[d.Scope] = string(text)
		fmt.Fprintf(digest, "%q %q\n", d.Scope.String(), d.Labels)
	}
	inv.digests[queue] = hex.EncodeToString(digest.Sum(nil)[:16])
}

// findKeys returns each label that only d has. Without one it returns all labels together, if only d has those.
func (x labelIndex) findKeys(d *Device) []device.Labels {
	keys := slices.DeleteFunc(splitLabels(d.Labels), func(label device.Labels) bool { return len(x[label]) > 1 })
	if len(keys) > 0 || d.Labels == "" {
		return keys
	}
	isTwin := func(other *Device) bool { return other != d && other.Labels.Contains(d.Labels) }
	if slices.ContainsFunc(x.candidatesFor(d.Labels), isTwin) {
		return nil
	}
	return []device.Labels{d.Labels}
}
