package coordinator

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// MostAhead is the last position in a queue that is counted.
const MostAhead = 1000

// QueuedRequest is a request with its queue position.
type QueuedRequest struct {
	Waiter waitqueue.Waiter
	Hidden int // scopes that were taken out of Waiter, because the caller may not see them
	// Position is that of the queue in which it is furthest back; 1 is next, 0 is
	// none. It stops counting at MostAhead.
	Position int
	Ahead    []Ahead        // the nearest requests that are served before it there
	HeldBy   *lease.Summary // the holder of what it waits for; nil: none, or it was not looked up
	Usual    time.Duration  // for which the scope of HeldBy is usually held; zero: not known
	// IsBrief says that the holders were not read, because they are many and another waiter has just read them.
	IsBrief bool
}

// Ahead is a request that is served earlier, with the reason.
type Ahead struct {
	Waiter waitqueue.Waiter
	Scope  scope.Scope
	Why    string
}

// RoundForDisplay rounds a duration to 100 ms.
func RoundForDisplay(d time.Duration) time.Duration { return d.Round(100 * time.Millisecond) }

// WasQueuedAt reports whether w was in its queues at a time. The moments at which it joined and left count.
func WasQueuedAt(w waitqueue.Waiter, at time.Time) bool {
	return !w.EnqueuedAt.After(at) && (w.State == waitqueue.Waiting || !w.EndedAt.Before(at))
}

// What counts as usual, and as overdue.
const (
	UsualOf         = 20          // the latest leases of a scope
	minUsualSamples = 3           // released ones among them, at least
	overdueFactor   = 3           // times the usual duration
	OverdueFrom     = time.Minute // no shorter lease is overdue
)

// Usual is how long the holders of a scope keep it. The zero value says that nobody knows yet.
type Usual struct {
	Median            time.Duration
	Shortest, Longest time.Duration
	Of                int // leases that it is taken from
}

// UsualDuration is computed from the latest leases of a scope, the newest first. It counts only work that its
// holder has released, and that was neither cancelled nor has failed. Every other end says nothing about how long
// the work takes. Shared and ordinary leases are different work, so it counts only those with the mode of the newest.
func UsualDuration(latest []lease.Lease) Usual {
	var spans []time.Duration
	for _, l := range latest {
		hasSameMode := l.IsShared() == latest[0].IsShared()
		if isReleasedWork(l) && hasSameMode && len(spans) < UsualOf {
			spans = append(spans, max(l.EndedAt.Sub(l.AcquiredAt), 0))
		}
	}
	if len(spans) < minUsualSamples {
		return Usual{}
	}
	slices.Sort(spans)
	return Usual{Median: spans[len(spans)/2], Shortest: spans[0], Longest: spans[len(spans)-1], Of: len(spans)}
}

func isReleasedWork(l lease.Lease) bool {
	isWork := l.Purpose == lease.Work && !l.IsDelegation()
	wasReleased := l.EndReason == lease.Released || l.EndReason == lease.HandedOff
	wasCutShort := l.JobResult().Status == lease.JobFailed || l.JobResult().Interruption == lease.JobCancelled
	return isWork && l.State == lease.Ended && wasReleased && !wasCutShort
}

// Known reports whether enough leases were released to say anything.
func (u Usual) Known() bool { return u.Of > 0 }

// Overdue reports whether a lease that is held for so long takes far longer than usual.
func (u Usual) Overdue(held time.Duration) bool {
	return u.Known() && held >= OverdueFrom && held > overdueFactor*u.Median
}
