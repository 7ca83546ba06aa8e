package sidecar

import (
	"context"
	"time"
)

// lastReportTimeout bounds how long the report of stale writes may delay a stop.
const lastReportTimeout = 500 * time.Millisecond

// reportLastStaleWrites sends the totals that would be lost with this process.
func (s *Sidecar) reportLastStaleWrites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastReportTimeout)
	defer cancel()
	s.staleWrites.Report(ctx, s.uplink)
}
