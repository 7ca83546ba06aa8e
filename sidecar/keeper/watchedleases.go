package keeper

import "github.com/forgeyard/concurrency/sidecar/node"

// watchedLeases lets the journal watch the writes of a lease for as long as the cache may have its cover. A process
// that found the cover without that knowledge would take the lease for one without a write. Only the writer of the
// cache uses it.
type watchedLeases struct {
	journal Effects
	// deleted has the leases whose cover is deleted, unless the power fails.
	deleted map[string]bool
}

func newWatchedLeases(journal Effects, stored []node.Cover) watchedLeases {
	var leases []string
	for _, c := range stored {
		if c.Bypass != node.BypassUnknown {
			leases = append(leases, c.Lease)
		}
	}
	journal.WatchOnly(leases)
	return watchedLeases{journal: journal, deleted: map[string]bool{}}
}

// followWrite takes a write of the cache before the node learns its result, and so before a gate opens.
func (l watchedLeases) followWrite(w node.Write, isStored bool) {
	for _, change := range w.Changes {
		switch c := change.(type) {
		case node.Cover:
			delete(l.deleted, c.Lease)
			if c.Bypass != node.BypassUnknown {
				l.journal.Watch(c.Lease)
			}
		case node.DeleteCover:
			if isStored {
				l.deleted[string(c)] = true
			}
		}
	}
	if isStored && w.Sync {
		for lease := range l.deleted {
			l.journal.Unwatch(lease)
		}
		clear(l.deleted)
	}
}
