package store

import "context"

// ClockSteps tells every replica of a step of the store's clock that one of them has seen (DESIGN 4.2).
// The others miss a step that is undone between two of their readings. A store that several replicas
// share implements it, reports the count in Loaded and Standing, and honours lease.Beat.NotBefore.
type ClockSteps interface {
	// CountClockStep adds one to the count, and returns the new count.
	CountClockStep(ctx context.Context) (int64, error)
}
