package proxy

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// bubbleClock has the monotonic time of a synctest bubble.
type bubbleClock struct {
	clock.Clock
	start time.Time
}

func (c bubbleClock) Mono() time.Duration { return time.Since(c.start) }

// fakeProbes is a task that can be added many times.
type fakeProbes struct {
	obsolete        bool
	response        chan struct{} // a probe waits for it
	started, closed atomic.Int64
}

func (f *fakeProbes) isObsolete() bool { return f.obsolete }
func (f *fakeProbes) stopProbing()     { f.closed.Add(1) }

func (f *fakeProbes) probeOnce() (time.Duration, bool) {
	f.started.Add(1)
	<-f.response
	return 0, false
}

func inProbeBubble(t *testing.T, test func(t *testing.T, ctx context.Context, q *probeQueue)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		q := newProbeQueue(bubbleClock{clock.System(), time.Now()})
		defer q.awaitStop()
		defer cancel()
		test(t, ctx, q)
	})
}

func advanceBubble(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestProbeQueue_BoundsNumberAndRate(t *testing.T) {
	t.Parallel()
	inProbeBubble(t, func(t *testing.T, ctx context.Context, q *probeQueue) {
		f := &fakeProbes{response: make(chan struct{})}
		for range maxProbedEffects {
			require.True(t, q.tryAdd(ctx, f, time.Second))
		}
		require.False(t, q.tryAdd(ctx, f, time.Second))
		advanceBubble(time.Minute)
		require.EqualValues(t, maxConcurrentProbes, f.started.Load())

		close(f.response)
		advanceBubble(10*time.Second - 1)
		require.EqualValues(t, maxConcurrentProbes+100, f.started.Load(), "ten a second")
		require.True(t, q.hasRoom())
		advanceBubble(2 * time.Minute)
		require.EqualValues(t, maxProbedEffects, f.closed.Load())
	})
}

func TestProbeQueue_TakesTheEarliestAndSkipsObsoleteTasks(t *testing.T) {
	t.Parallel()
	inProbeBubble(t, func(t *testing.T, ctx context.Context, q *probeQueue) {
		late, settled := &fakeProbes{}, &fakeProbes{obsolete: true}
		q.tryAdd(ctx, late, time.Hour)
		synctest.Wait()
		for range 50 {
			q.tryAdd(ctx, settled, time.Second)
		}
		advanceBubble(time.Second)
		require.EqualValues(t, 50, settled.closed.Load(), "they use none of the rate")
		require.Zero(t, settled.started.Load()+late.started.Load())
	})
}

func TestProbeOffset_HasOneAtTheEndOfTheWindow(t *testing.T) {
	t.Parallel()
	var minutes []float64
	for i := range maxProbes {
		minutes = append(minutes, probeOffset(16*time.Minute, i).Minutes())
	}
	require.Equal(t, []float64{1, 3, 7, 16, 32, 64, 128}, minutes)
}

func TestMinElapsed_TrustsNeitherClockAlone(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ then, now, byWallClock, want time.Duration }{
		"both agree":                   {10, 15, 5, 5},
		"the wall clock has jumped":    {10, 15, 500, 5},
		"the wall clock has gone back": {10, 15, -1, 0},
		"the machine has booted":       {10, 3, 60, 3},
		"another machine, up longer":   {10, 900, 5, 5},
	} {
		require.Equal(t, tc.want, minElapsed(boottime.Instant(tc.then), boottime.Instant(tc.now), tc.byWallClock), name)
	}
}
