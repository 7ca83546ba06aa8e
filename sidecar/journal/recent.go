package journal

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
)

// The bounds of recentEffects.
const (
	maxRecentOfLease = 20
	maxRecentLeases  = 512
)

// recentEffects keeps the last settled effects of the latest leases in memory, so that a release can list
// them without reading the store. They are only shown to users. The zero value is empty.
type recentEffects struct {
	byLease map[string][]effect.Effect // in the order of their outcomes
	leases  []string                   // the keys of byLease, oldest first
}

func (r *recentEffects) addEffect(e effect.Effect) {
	effects, isKnown := r.byLease[e.Lease]
	if !isKnown {
		r.addLease(e.Lease)
	}
	effects = slices.DeleteFunc(effects, func(earlier effect.Effect) bool { return earlier.ID == e.ID })
	if len(effects) == maxRecentOfLease {
		effects = slices.Delete(effects, 0, 1)
	}
	r.byLease[e.Lease] = append(effects, e)
}

func (r *recentEffects) addLease(lease string) {
	if r.byLease == nil {
		r.byLease = map[string][]effect.Effect{}
	}
	if len(r.leases) == maxRecentLeases {
		delete(r.byLease, r.leases[0])
		r.leases = r.leases[1:]
	}
	r.leases = append(r.leases, lease)
}

// AppendRecent adds the last settled effects of a lease to what Left has returned, unless they are in it.
// Effects that settled before a restart are missing.
func (j *Journal) AppendRecent(left []effect.Effect, lease string) []effect.Effect {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.index.recent.byLease[lease] {
		isListed := slices.ContainsFunc(left, func(listed effect.Effect) bool { return listed.ID == e.ID })
		if !isListed {
			left = append(left, e)
		}
	}
	return left
}
