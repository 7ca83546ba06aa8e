package coordinator

import (
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// MostAhead is the last position in a queue that is counted.
const MostAhead = 1000

// Place is a request with its place in the queues.
type Place struct {
	Waiter waitqueue.Waiter
	Hidden int // scopes that were taken out of Waiter, because the caller may not see them
	// Position is that of the queue in which it is furthest back; 1 is next, 0 is
	// none. It stops counting at MostAhead.
	Position int
	Ahead    []Ahead        // the nearest of those who go first there
	HeldBy   *lease.Summary // who has what it waits for; nil: nobody, or it was not looked up
	Usual    time.Duration  // for which the scope of HeldBy is usually held; zero: not known
}

// Ahead is a request that is served earlier, with the reason.
type Ahead struct {
	Waiter waitqueue.Waiter
	Scope  scope.Scope
	Why    string
}

// Round shortens a duration for people to read.
func Round(d time.Duration) time.Duration { return d.Round(100 * time.Millisecond) }
