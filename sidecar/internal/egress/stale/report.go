package stale

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	// maxBatch is how many leases one report has. The authority accepts no more.
	maxBatch = 64
	// reportPause is the least time between two reports.
	reportPause = 2 * time.Second
	// reportTimeout bounds one report.
	reportTimeout = 10 * time.Second
)

// Authority takes the totals.
type Authority interface {
	// ReportRejectedWrites returns the ids of the leases whose totals are to be reported again.
	ReportRejectedWrites(ctx context.Context, totals []Total) (retry []string, err error)
}

// Run reports the totals that have changed, until ctx ends.
func (c *Counter) Run(ctx context.Context, clk clock.Clock, to Authority) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.queued:
		}
		c.Report(ctx, to)
		if clock.Wait(ctx, clk, reportPause) != nil {
			return
		}
	}
}

// Report sends one batch, if a total has changed. What the authority has not taken is queued again.
func (c *Counter) Report(ctx context.Context, to Authority) {
	batch := c.takeBatch()
	if len(batch) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	retry, err := to.ReportRejectedWrites(ctx, batch)

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, total := range batch {
		isTaken := err == nil && !slices.Contains(retry, total.Lease)
		if count := c.byLease[total.Lease]; count != nil && !isTaken {
			c.enqueueLocked(count)
		}
	}
}

func (c *Counter) takeBatch() []Total {
	c.mu.Lock()
	defer c.mu.Unlock()
	var batch []Total
	for _, count := range c.queue[:min(len(c.queue), maxBatch)] {
		count.isQueued = false
		batch = append(batch, count.Total)
	}
	c.queue = c.queue[len(batch):]
	if len(c.queue) > 0 {
		c.signalQueued()
	}
	return batch
}
