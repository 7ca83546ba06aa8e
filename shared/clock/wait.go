package clock

import (
	"context"
	"time"
)

// Wait blocks until d has passed on c, and returns nil. If ctx ends first, it returns the
// error of ctx.
func Wait(ctx context.Context, c Clock, d time.Duration) error {
	timer := c.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
