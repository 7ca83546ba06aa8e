package node

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Filter selects the holds of one user that match any of its other fields. A zero value matches no hold.
type Filter struct {
	UID uint32

	Leases    []string
	Scopes    []scope.Scope
	Lineage   string // also matches its parts
	JobSuffix string
	Key       ownership.Key
}

func (f *Filter) matches(h *hold) bool {
	switch {
	case h.term.Key == f.Key:
		return true
	case h.term.Lease != "" && slices.Contains(f.Leases, h.term.Lease):
		return true
	case slices.Contains(f.Scopes, h.term.Scope):
		return true
	case f.Lineage != "" && lease.PartOf(h.request.Lineage, f.Lineage):
		return true
	}
	return f.JobSuffix != "" && strings.HasSuffix(string(h.request.Job), f.JobSuffix)
}

// FindKeys lists the holds that f selects, and the user's holds that share a lease with one of them, the oldest first.
// It compares every hold, but copies and sorts only those.
func (n *Node) FindKeys(f Filter) []ownership.Key {
	found := holdSet{}
	leases := map[string]bool{}
	for _, h := range n.holds.byKey {
		if f.matches(h) && h.request.UID == f.UID {
			found[h] = true
			leases[h.term.Lease] = true
		}
	}
	for id := range leases {
		for _, h := range n.holds.byLease[id] {
			if h.request.UID == f.UID {
				found[h] = true
			}
		}
	}
	var keys []ownership.Key
	for _, h := range found.oldestFirst() {
		keys = append(keys, h.term.Key)
	}
	return keys
}
