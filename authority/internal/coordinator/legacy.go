package coordinator

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// isLegacyEvidence reports whether the finished effect e is in Left.Effects as well as in Left.Finished.
// Caller 0.5: its programs read only the former, and have found these effects there.
func isLegacyEvidence(e effect.Effect, unsettled []lease.Lease) bool {
	if e.Key != "" {
		return true
	}
	return slices.ContainsFunc(unsettled, func(l lease.Lease) bool {
		listsAll := l.Confirm || !l.Accounted
		return l.ID == e.Lease && listsAll
	})
}
