package failover_test

import (
	"context"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// timelineOfCommit commits, because it writes to the log, and returns the timeline.
const timelineOfCommit = `SELECT ('x' || left(pg_walfile_name(pg_logical_emit_message(true, 'probe', '')), 8))::bit(32)::integer`

// outage is the time from the last commit through HAProxy on one timeline to the first on the next.
type outage struct{ from, until time.Time }

// maxProbes bounds the connections of probes, which wait while no synchronous standby is up.
const maxProbes = 16

// measureOutage starts four commits a second while a failover runs. They overlap, because HAProxy
// keeps one that it has led to the former primary waiting for 3 s.
func (d *database) measureOutage(failOver func()) outage {
	before, err := d.queryInt(d.t.Context(), timelineOfCommit)
	require.NoError(d.t, err)
	o := outage{from: time.Now()}
	ctx, stop := context.WithCancel(d.t.Context())
	var mu sync.Mutex
	var probes sync.WaitGroup
	defer probes.Wait()
	defer stop()
	running := make(chan struct{}, maxProbes)
	probe := func() {
		defer func() { <-running }()
		timeline, err := d.queryInt(ctx, timelineOfCommit)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && timeline == before {
			o.from = time.Now()
		} else if err == nil && o.until.IsZero() {
			o.until = time.Now()
			stop()
		}
	}
	probes.Go(func() {
		poll.Until(5*time.Minute, 250*time.Millisecond, func() bool {
			running <- struct{}{}
			probes.Go(probe)
			return ctx.Err() != nil
		})
	})
	failOver()
	probes.Wait()
	require.NotZero(d.t, o.until, "the database has not come back")
	return o
}
