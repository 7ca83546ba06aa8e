package stale

import (
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
)

// At most maxLogLines lines are admitted in one logPeriod.
const (
	maxLogLines = 20
	logPeriod   = time.Minute
)

type logLimit struct {
	periodEnd boottime.Instant
	admitted  int    // in this period
	dropped   uint64 // since the last admitted line
}

// AdmitLogLine reports whether to log a rejected request that no lease counts, such as a read or a request
// with an unknown key. If so, it returns how many lines were dropped since the last one. A nil Counter admits all.
func (c *Counter) AdmitLogLine(now boottime.Instant) (dropped uint64, ok bool) {
	if c == nil {
		return 0, true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	limit := &c.lines
	if !now.Before(limit.periodEnd) {
		limit.periodEnd = now.Add(logPeriod)
		limit.admitted = 0
	}
	if limit.admitted == maxLogLines {
		limit.dropped++
		return 0, false
	}
	limit.admitted++
	dropped = limit.dropped
	limit.dropped = 0
	return dropped, true
}
