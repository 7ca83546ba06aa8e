package journal

import (
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
)

// maxListedUnknown is how many unknown effects a lease has before Summarize replaces any.
const maxListedUnknown = 100

// Summarize bounds the memory for unknown effects on whose outcome no decision depends. It does nothing
// while their lease has few, or if the effect has a key. Otherwise the effect is resolved as unknown, so
// that it is pruned like a settled one. Summarize reports whether it did that.
//
// One unknown effect for each lease and provider, the summary, stands for all such effects. No retry and no
// probe settles it. So the lease still ends uncleanly, and blocks its scope if the policy has changed.
func (j *Journal) Summarize(id string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.get(id)
	if !ok || e.State != effect.Unknown || e.Key != "" {
		return false
	}
	if _, unknown := j.index.countUnsettled(e.Lease); unknown <= maxListedUnknown {
		return false
	}
	summary := j.ensureSummaryLocked(e) // first: a crash may keep only the earlier record
	j.reconcileLocked(e, effect.Unknown, e.Reason+"; effect "+summary+" stands for it")
	return true
}

// ensureSummaryLocked returns the id of an unknown summary for the lease and the provider of e.
func (j *Journal) ensureSummaryLocked(e effect.Effect) string {
	ofLease := j.index.unsettled[e.Lease]
	if summary, ok := j.index.get(ofLease.summaries[e.Provider]); ok && summary.State == effect.Unknown {
		return summary.ID
	}
	summary := effect.Effect{
		ID:           clock.ULID(j.cfg.Clock),
		Lease:        e.Lease,
		Scope:        e.Scope,
		Epoch:        e.Epoch,
		Provider:     e.Provider,
		Operation:    "further calls",
		Safety:       effect.ManualOnly,
		State:        effect.Unknown,
		StartedAt:    e.StartedAt,
		SettledAt:    j.cfg.Clock.Now(),
		UnknownCause: effect.CauseOther,
		Reason:       "it stands for further calls of this lease with an unknown outcome; `forgeyard effects --state reconciled` lists them",
	}
	if ofLease.summaries == nil {
		ofLease.summaries = map[string]string{}
	}
	ofLease.summaries[e.Provider] = summary.ID
	_ = j.enqueueLocked(&write{effect: summary}) // if this write is lost, so are all later ones
	return summary.ID
}
