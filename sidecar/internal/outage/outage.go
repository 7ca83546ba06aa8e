package outage

import (
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Affects reports whether a hold is held but not confirmed. Its time counts even if the term still says Owned.
func Affects(t *ownership.Term, now boottime.Instant) bool {
	isUnconfirmed := t.State == ownership.Uncertain || !now.Before(t.UncertainAt)
	return t.State.IsHeld() && isUnconfirmed
}
