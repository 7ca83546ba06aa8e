package coordinator

import (
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// MostAhead is the last position in a queue that is counted.
const MostAhead = 1000

// Place is a request with its queue position.
type Place struct {
	Waiter waitqueue.Waiter
	Hidden int // scopes that were taken out of Waiter, because the caller may not see them
	// Position is that of the queue in which it is furthest back; 1 is next, 0 is
	// none. It stops counting at MostAhead.
	Position int
	Ahead    []Ahead        // the nearest requests that are served before it there
	HeldBy   *lease.Summary // the holder of what it waits for; nil: none, or it was not looked up
	Usual    time.Duration  // for which the scope of HeldBy is usually held; zero: not known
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
