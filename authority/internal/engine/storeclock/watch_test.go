package storeclock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/storeclock"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
)

var config = storeclock.Config{LockDelay: 2 * time.Second, Interval: 3 * time.Second, MaxTTL: 30 * time.Second}

var wall = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// readingAt returns a fast reading at a boottime, of a clock that was stepped by so much.
func readingAt(boot, stepped time.Duration) storeclock.Reading {
	answered := boottime.Instant(boot)
	return storeclock.Reading{Store: wall.Add(boot + stepped), Asked: answered.Add(-time.Millisecond), Answered: answered}
}

func newStartedWatch(t *testing.T) storeclock.Watch {
	t.Helper()
	w, cause := storeclock.New(config).Observe(readingAt(time.Second, 0))
	require.Equal(t, storeclock.Start, cause)
	return w
}

func TestPauseBeginsAtStartAndEnds(t *testing.T) {
	t.Parallel()
	w := newStartedWatch(t)
	require.Zero(t, w.Pause(boottime.Instant(time.Second)).Elapsed)
	require.Equal(t, 2*time.Second, w.Pause(boottime.Instant(3*time.Second)).Elapsed)
	w, cause := w.Observe(readingAt(2*time.Second, 0))
	require.Equal(t, storeclock.NoCause, cause)
	require.Equal(t, 30*time.Second, w.Remaining(boottime.Instant(3*time.Second)))
	require.Zero(t, w.Remaining(boottime.Instant(33*time.Second)))
}

func TestBeforeTheFirstReadingTimeDecidesNothing(t *testing.T) {
	t.Parallel()
	p := storeclock.New(config).Pause(boottime.Instant(time.Hour))
	require.Zero(t, p.Elapsed)
	require.True(t, p.Whole)
}

func TestStepsOfTheStoreClock(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		step time.Duration
		want storeclock.Cause
	}{
		{"an hour ahead", time.Hour, storeclock.Stepped},
		{"an hour back", -time.Hour, storeclock.Stepped},
		{"above the tolerance ahead", 510 * time.Millisecond, storeclock.Stepped},
		{"above the tolerance back", -510 * time.Millisecond, storeclock.Stepped},
		{"within the tolerance ahead", 490 * time.Millisecond, storeclock.NoCause},
		{"within the tolerance back", -490 * time.Millisecond, storeclock.NoCause},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w, cause := newStartedWatch(t).Observe(readingAt(3*time.Second, tc.step))
			require.Equal(t, tc.want, cause)
			if tc.want == storeclock.NoCause {
				return
			}
			require.Zero(t, w.Pause(boottime.Instant(3*time.Second)).Elapsed, "the pause counts in the same transaction")
			_, again := w.Observe(readingAt(4*time.Second, tc.step))
			require.Equal(t, storeclock.NoCause, again, "the stepped clock is the new measure")
		})
	}
}

func TestSlowAnswerIsNoStep(t *testing.T) {
	t.Parallel()
	slow := readingAt(3*time.Second, 0)
	slow.Asked = slow.Asked.Add(-900 * time.Millisecond)
	slow.Store = slow.Store.Add(-900 * time.Millisecond)
	w, cause := newStartedWatch(t).Observe(slow)
	require.Equal(t, storeclock.NoCause, cause)
	_, cause = w.Observe(readingAt(4*time.Second, 0))
	require.Equal(t, storeclock.NoCause, cause, "nor is the prompt answer after it")
}

func TestStepBackCannotHideBehindASlowTransaction(t *testing.T) {
	t.Parallel()
	slow := readingAt(3*time.Second, -1600*time.Millisecond)
	slow.Asked = slow.Answered.Add(-2 * time.Second)
	w, cause := newStartedWatch(t).Observe(slow)
	require.Equal(t, storeclock.Stalled, cause)
	require.Zero(t, w.Pause(slow.Answered).Elapsed, "nothing expires by this reading")
	_, cause = w.Observe(readingAt(3100*time.Millisecond, -1600*time.Millisecond))
	require.Equal(t, storeclock.Stepped, cause)
}

// A heartbeat reads the clock, and then waits for its commit.
func TestObserve_PausesForALateResponseAndCountsNoStep(t *testing.T) {
	t.Parallel()
	late := readingAt(time.Second, 0)
	late.Answered = late.Answered.Add(2500 * time.Millisecond)
	w, cause := newStartedWatch(t).Observe(late)
	require.Equal(t, storeclock.Stalled, cause)
	w, cause = w.Committed(late.Answered).Observe(readingAt(4*time.Second, 0))
	require.Equal(t, storeclock.NoCause, cause)
	require.True(t, w.IsTrusted(boottime.Instant(4*time.Second), wall.Add(4*time.Second)))
}

// The first reading has waited for a lock, so it cannot rule out that the second one follows a step.
func TestObserve_PausesForAStepBehindAVagueFirstReading(t *testing.T) {
	t.Parallel()
	first := readingAt(5*time.Second, 0)
	first.Asked = first.Answered.Add(-4 * time.Second)
	w, _ := storeclock.New(config).Observe(first)
	_, cause := w.Observe(readingAt(6*time.Second, 3*time.Second))
	require.Equal(t, storeclock.Stalled, cause)
}

func TestStepAheadCannotHideBehindASlowTransaction(t *testing.T) {
	t.Parallel()
	slow := readingAt(3*time.Second, 600*time.Millisecond)
	slow.Asked = slow.Answered.Add(-2 * time.Second)
	_, cause := newStartedWatch(t).Observe(slow)
	require.Equal(t, storeclock.Stepped, cause)
}

func TestStallBeginsAPauseUntilACommit(t *testing.T) {
	t.Parallel()
	w := newStartedWatch(t).Committed(boottime.Instant(2 * time.Second))
	w, cause := w.Observe(readingAt(5*time.Second, 0))
	require.Equal(t, storeclock.NoCause, cause)
	w, cause = w.Observe(readingAt(6*time.Second, 0))
	require.Equal(t, storeclock.Stalled, cause)
	w, cause = w.Observe(readingAt(7*time.Second, 0))
	require.Equal(t, storeclock.Stalled, cause, "still nothing was committed")
	_, cause = w.Committed(boottime.Instant(7 * time.Second)).Observe(readingAt(8*time.Second, 0))
	require.Equal(t, storeclock.NoCause, cause)
}

func TestFC98_HistoryCutPausesForTheLongestTTL(t *testing.T) {
	t.Parallel()
	w := newStartedWatch(t).PauseForDataLoss(boottime.Instant(2 * time.Second))
	require.True(t, w.Pause(boottime.Instant(20*time.Second)).Whole)
	w, cause := w.Observe(readingAt(20*time.Second, time.Hour))
	require.Equal(t, storeclock.Stepped, cause)
	pause := w.Pause(boottime.Instant(30 * time.Second))
	require.Equal(t, lease.Pause{Elapsed: 10 * time.Second, Whole: true, SinceDataLoss: 28 * time.Second, ReplicaStartedAt: pause.ReplicaStartedAt}, pause,
		"a step neither shortens a whole pause nor begins it anew")
}

func TestSmallStepsAddUp(t *testing.T) {
	t.Parallel()
	for _, direction := range []time.Duration{1, -1} {
		w, stepped := newStartedWatch(t), time.Duration(0)
		var paused []int
		for second := 2; second < 8; second++ {
			stepped += direction * 300 * time.Millisecond
			var cause storeclock.Cause
			w, cause = w.Observe(readingAt(time.Duration(second)*time.Second, stepped))
			w = w.Committed(boottime.Instant(second) * boottime.Instant(time.Second))
			if cause == storeclock.Stepped {
				paused = append(paused, second)
			}
		}
		require.Equal(t, []int{3, 5, 7}, paused, "never more than the tolerance without a pause")
	}
}

func TestSlewingClockBeginsNoPause(t *testing.T) {
	t.Parallel()
	w, stepped := newStartedWatch(t), time.Duration(0)
	for second := 2; second < 60; second++ {
		stepped += 70 * time.Millisecond // 7 %
		var cause storeclock.Cause
		w, cause = w.Observe(readingAt(time.Duration(second)*time.Second, stepped))
		require.Equal(t, storeclock.NoCause, cause)
		w = w.Committed(boottime.Instant(second) * boottime.Instant(time.Second))
	}
}

func TestFindLastStall_OutlastsLaterCommits(t *testing.T) {
	t.Parallel()
	const second = boottime.Instant(time.Second)
	w := newStartedWatch(t).Committed(2 * second)
	requireStall := func(at, wantStart, wantEnd boottime.Instant) {
		t.Helper()
		start, end := w.FindLastStall(at)
		require.Equal(t, wantStart, start)
		require.Equal(t, wantEnd, end)
	}
	requireStall(4*second, 0, 0)
	requireStall(50*second, 2*second, 50*second)
	w = w.Committed(60 * second).Committed(61 * second)
	requireStall(62*second, 2*second, 60*second)
}
