package node

// maxRecentReleases bounds the memory of recentReleases.
const maxRecentReleases = 4096

// recentReleases are the last covered leases that this process has released cleanly. Their covers are
// deleted, but if the store loses such a release, the journal still knows that nothing was left.
type recentReleases struct {
	has   map[string]bool
	order []string
}

func (r *recentReleases) addLease(id string) {
	if r.has == nil {
		r.has = map[string]bool{}
	}
	if len(r.order) == maxRecentReleases {
		delete(r.has, r.order[0])
		r.order = r.order[1:]
	}
	r.has[id], r.order = true, append(r.order, id)
}
