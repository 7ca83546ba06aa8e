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

// WithRequestName returns x for one request, whose refusal is logged with this name unless it is empty.
func (x Effects) WithRequestName(name string) Effects {
	x.requestName = name
	return x
}

// refusalCount says whether a refusal is logged, and with which numbers.
type refusalCount struct {
	isLogged     bool
	staleWrites  uint64 // of its lease; 0: it rejects no stale write
	droppedLines uint64 // see stale.Counter.AdmitLogLine
}

// countRefusal counts a refusal, and decides whether it is logged. A client whose hold has ended may retry
// without end, so this limits the lines of all requests without a valid hold.
func (x Effects) countRefusal(e effect.Effect, why *gate.Refusal) refusalCount {
	x.Metrics.Refused.WithLabelValues(string(why.Code)).Inc()
	staleWrites := x.countStaleWrite(e, why)
	if staleWrites > 0 {
		return refusalCount{isLogged: isRecorded(staleWrites), staleWrites: staleWrites}
	}
	if why.Code != gate.CodeNoHold && !hasLeaseEnded(why) {
		return refusalCount{isLogged: true}
	}
	dropped, isLogged := x.Stale.AdmitLogLine(x.Clock.Boot())
	return refusalCount{isLogged: isLogged, droppedLines: dropped}
}

// hasLeaseEnded reports whether why is for a lease that is lost, superseded or released.
func hasLeaseEnded(why *gate.Refusal) bool {
	if why.HoldEnded {
		return !why.LeaseHeld
	}
	return why.Code == gate.CodeLost || why.Code == gate.CodeSuperseded
}

// countStaleWrite returns the total of the lease, or 0 if why does not reject a stale write.
func (x Effects) countStaleWrite(e effect.Effect, why *gate.Refusal) uint64 {
	if !hasLeaseEnded(why) || x.isRead {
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
