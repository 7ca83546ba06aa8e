package clock

import (
	"time"

	"github.com/cenkalti/backoff/v4"
)

// NewBackoff returns the pauses of a loop that retries or polls. They double from first to longest, and
// never end. Each one varies by up to the fraction jitter, which keeps many callers from retrying together.
func NewBackoff(first, longest time.Duration, jitter float64) backoff.BackOff {
	return backoff.NewExponentialBackOff(
		backoff.WithInitialInterval(first),
		backoff.WithMaxInterval(longest),
		backoff.WithMultiplier(2),
		backoff.WithRandomizationFactor(jitter),
		backoff.WithMaxElapsedTime(0),
	)
}
