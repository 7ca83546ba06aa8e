package delivery

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
)

const timeout = 30 * time.Second

// stream is a Source whose sender and receiver keep their speeds, in bytes a second.
type stream struct {
	start              time.Time
	backlog            int64
	sending, receiving int64
}

func (s *stream) Measure() Progress {
	seconds := int64(time.Since(s.start) / time.Second)
	sent := s.backlog + seconds*s.sending
	delivered := min(seconds*s.receiving, sent)
	return Progress{Sent: sent, Delivered: delivered, Taken: delivered}
}

func await(ctx context.Context, isHeldBack bool, streams ...*stream) (stalled, pending []*stream, took time.Duration) {
	start := time.Now()
	for _, s := range streams {
		s.start = start
	}
	w := Wait[*stream]{Clock: bubbleClock{clock.System()}, Timeout: timeout, IsHeldBack: func() bool { return isHeldBack }, OnPending: func(*stream) {}}
	stalled, pending = w.Await(ctx, streams)
	return stalled, pending, time.Since(start).Truncate(time.Second)
}

// bubbleClock has the timers of synctest.
type bubbleClock struct{ clock.Clock }

func (bubbleClock) NewTimer(d time.Duration) clock.Timer { return bubbleTimer{time.NewTimer(d)} }

type bubbleTimer struct{ timer *time.Timer }

func (t bubbleTimer) C() <-chan time.Time   { return t.timer.C }
func (t bubbleTimer) Reset(d time.Duration) { t.timer.Reset(d) }
func (t bubbleTimer) Stop()                 { t.timer.Stop() }

func TestAwait_FollowsTheProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stalled, pending, took := await(t.Context(), false, &stream{backlog: 300, receiving: 1})
		require.Empty(t, stalled)
		require.Empty(t, pending)
		require.Equal(t, 300*time.Second, took)
	})
}

func TestAwait_IgnoresLaterBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stalled, _, took := await(t.Context(), false, &stream{backlog: 10, sending: 5, receiving: 1})
		require.Empty(t, stalled)
		require.Equal(t, 10*time.Second, took)
	})
}

func TestAwait_GivesUpWhatHasStalled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stuck := &stream{backlog: 1, sending: 1}
		stalled, pending, took := await(t.Context(), false, stuck, &stream{backlog: 100, receiving: 1})
		require.Equal(t, []*stream{stuck}, stalled)
		require.Empty(t, pending)
		require.Equal(t, 100*time.Second, took)
	})
}

func TestAwait_HasNoTimeoutWhileHeldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
		defer cancel()
		held := &stream{backlog: 1}
		stalled, pending, _ := await(ctx, true, held)
		require.Empty(t, stalled)
		require.Equal(t, []*stream{held}, pending)
	})
}
