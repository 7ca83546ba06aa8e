package scale_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	perClient  = 200 // requests: a connection carries 250 streams
	perRequest = 50  // leases
	queues     = 50  // that the waiting requests share
	measured   = 3 * interval
)

// BenchmarkBeside reports the processor time of a sidecar for one lease that is taken and given back,
// beside other leases and beside requests that wait. What the others cost meanwhile is included. It
// fails if a hold becomes uncertain, or if a renewal is late.
//
// Each heartbeat tells every holder its new deadline. That costs the same with and without pairs, and
// is reported as idle time. A busy machine makes fewer pairs, so each bears more of it.
func BenchmarkBeside(b *testing.B) {
	for _, kind := range []struct {
		name string
		add  func(*callers, int)
	}{{"leases", (*callers).acquireLeases}, {"waiters", (*callers).enqueueRequests}} {
		b.Run(kind.name, func(b *testing.B) {
			c := &callers{b: b, world: startWorld(b)}
			longest := c.watchRenewals()
			var costs []float64
			for _, others := range []int{10, 1000, 10_000} {
				kind.add(c, others)
				costs = append(costs, c.measureLeaseCPU())
				b.ReportMetric(costs[len(costs)-1], fmt.Sprintf("ms-beside-%d", others))
			}
			b.ReportMetric(c.measureIdleCPU(), "idle-ms/s-beside-10000")
			gap, uncertain := longest(), c.sumMetric("forgeyard_sidecar_hold_transitions_total", `to="ownership-uncertain"`)
			b.ReportMetric(costs[2]/costs[0], "last/first")
			b.ReportMetric(gap, "longest-gap-s")
			b.ReportMetric(uncertain, "uncertain")
			b.ReportMetric(0, "ns/op")
			reportFigure(b, "one sidecar, 10,000 "+kind.name+": processor time of one more lease, 10 = 1", costs[2]/costs[0], measure.AtMost(1.5))
			require.LessOrEqual(b, gap, 2*interval.Seconds())
			require.Zero(b, uncertain)
		})
	}
}

// callers are the other callers of a sidecar.
type callers struct {
	*world
	b                    *testing.B
	client               *client.Client
	asked, held, waiting int
}

func (c *callers) scope(i int) scope.Scope {
	s, err := scope.Parse(fmt.Sprintf("acme/environment:big-%05d", i))
	require.NoError(c.b, err)
	return s
}

// nextClient returns the client for one more request.
func (c *callers) nextClient() *client.Client {
	c.asked++
	if c.asked%perClient == 1 {
		fresh, err := client.Dial(c.sidecar.Socket)
		require.NoError(c.b, err)
		c.b.Cleanup(func() { fresh.Close() })
		c.client = fresh
	}
	return c.client
}

// acquireLeases acquires leases until there are so many, with eight requests at a time.
func (c *callers) acquireLeases(leases int) {
	var all sync.WaitGroup
	lanes := make(chan struct{}, 8)
	for c.held < leases {
		caller, first := c.nextClient(), c.scope(c.held)
		options := []client.Option{client.Wait(5 * time.Minute)}
		for c.held++; len(options) < perRequest && c.held < leases; c.held++ {
			options = append(options, client.With(c.scope(c.held), 0))
		}
		lanes <- struct{}{}
		all.Go(func() {
			if _, err := caller.Acquire(context.Background(), first, options...); err != nil {
				c.b.Error(err)
			}
			<-lanes
		})
	}
	all.Wait()
}

// enqueueRequests makes requests, 200 in a second, until the authority has so many in its queues.
func (c *callers) enqueueRequests(requests int) {
	c.acquireLeases(queues)
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()
	for ; c.waiting < requests; c.waiting++ {
		<-pace.C
		go c.nextClient().Acquire(c.b.Context(), c.scope(c.waiting%queues), client.As(lease.HolderDeployment, fmt.Sprint("next-", c.waiting)), client.Wait(time.Hour))
	}
	require.Eventually(c.b, func() bool {
		return c.sumMetric("forgeyard_sidecar_hold_transitions_total", `to="waiting"`) >= float64(requests)
	}, 5*time.Minute, 100*time.Millisecond)
}

// measureLeaseCPU returns the milliseconds of processor time for one lease.
func (c *callers) measureLeaseCPU() float64 {
	caller, s := c.nextClient(), c.scope(99_999)
	before, pairs := c.sumMetric("process_cpu_seconds_total", ""), 0.0
	for end := time.Now().Add(measured); time.Now().Before(end); pairs++ {
		h, err := caller.Acquire(c.b.Context(), s)
		require.NoError(c.b, err)
		_, err = h.Release(c.b.Context())
		require.NoError(c.b, err)
	}
	spent := c.sumMetric("process_cpu_seconds_total", "") - before
	require.EqualValues(c.b, c.held+c.waiting, c.sumMetric("forgeyard_sidecar_holds", ""), "the others are still there")
	c.b.Logf("%.0f pairs beside %d leases and %d waiting requests", pairs, c.held, c.waiting)
	return 1000 * spent / pairs
}

// measureIdleCPU returns the milliseconds of processor time in a second without a request.
func (c *callers) measureIdleCPU() float64 {
	before := c.sumMetric("process_cpu_seconds_total", "")
	<-time.After(measured)
	return 1000 * (c.sumMetric("process_cpu_seconds_total", "") - before) / measured.Seconds()
}

// watchRenewals samples the age of the last confirmed heartbeat. longest ends that, and returns the
// highest age in seconds.
func (c *callers) watchRenewals() (longest func() float64) {
	result := make(chan float64)
	go func() {
		tick := time.NewTicker(250 * time.Millisecond)
		defer tick.Stop()
		for most := 0.0; ; {
			select {
			case <-tick.C:
				most = max(most, c.sumMetric("forgeyard_sidecar_confirmed_seconds_ago", ""))
			case result <- most:
				return
			case <-c.b.Context().Done():
				return
			}
		}
	}()
	return func() float64 { return <-result }
}

// sumMetric returns the sum of the sidecar's values that have a name and a label.
func (c *callers) sumMetric(name, label string) float64 {
	sum, err := measure.Metric(context.Background(), c.sidecar.Ops, name, label)
	if err != nil {
		c.b.Error(err)
	}
	return sum
}
