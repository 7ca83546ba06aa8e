package egress

import (
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
)

// recordedStaleWrites is how many stale writes of one lease are recorded one by one.
const recordedStaleWrites = 20

// WithRead returns x for one request. If isRead is true, its refusal does not count as a stale write.
func (x Effects) WithRead(isRead bool) Effects {
	x.isRead = isRead
	return x
}

// countStaleWrite returns the total of the lease, or 0 if why does not reject a stale write.
func (x Effects) countStaleWrite(e effect.Effect, why *gate.Refusal) uint64 {
	isStale := why.HoldEnded || why.Code == gate.CodeLost || why.Code == gate.CodeSuperseded
	if !isStale || x.isRead {
		return 0
	}
	write := stale.Write{Provider: e.Provider, Operation: e.Operation}
	return x.Stale.Count(why.Term, write)
}

// isRecorded reports whether the nth stale write of a lease goes to the log and the journal. Of a flood,
// only the 100th, the 1,000th and so on do.
func isRecorded(n uint64) bool {
	if n <= recordedStaleWrites {
		return true
	}
	for n%10 == 0 {
		n /= 10
	}
	return n == 1
}
