package sweeper_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/replica/sweeper"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

// fakeMaintainer tells each call and answers as it is told.
type fakeMaintainer struct {
	sweeps, prunes chan struct{}
	answer         chan error
	isBehind       bool
}

func (t fakeMaintainer) Sweep(context.Context) error {
	t.sweeps <- struct{}{}
	return <-t.answer
}

func (t fakeMaintainer) Prune(context.Context) error {
	t.prunes <- struct{}{}
	return nil
}

func (t fakeMaintainer) CollectReports(context.Context) error { return nil }

func (t fakeMaintainer) IsBehind() bool { return t.isBehind }

func TestSweeperGoesOnAfterAnError(t *testing.T) {
	t.Parallel()
	clk := clocktest.New(time.Now())
	reg := prometheus.NewRegistry()
	does := fakeMaintainer{sweeps: make(chan struct{}), prunes: make(chan struct{}), answer: make(chan error, 1)}
	s := sweeper.New(sweeper.Config{
		Maintainer: does,
		Clock:      clk,
		Every:      time.Second,
		PruneEvery: 3 * time.Second,
		Timeout:    time.Minute,
		Log:        zap.NewNop(),
		Metrics:    reg,
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		s.Run(ctx)
		close(done)
	}()
	for i := range 3 {
		clk.WaitForTimers(1)
		clk.Advance(time.Second)
		<-does.sweeps
		if i == 0 {
			does.answer <- errors.New("the store is away")
			continue
		}
		does.answer <- nil
	}
	<-does.prunes
	clk.WaitForTimers(1)
	cancel()
	<-done
	families, err := reg.Gather()
	require.NoError(t, err)
	require.Len(t, families[0].GetMetric(), 9, "four rounds, each also as failed, and prune-behind")
}

func TestALongSweepIsFollowedByTheNextOneSoon(t *testing.T) {
	t.Parallel()
	clk := clocktest.New(time.Now())
	does := fakeMaintainer{sweeps: make(chan struct{}), answer: make(chan error)}
	s := sweeper.New(sweeper.Config{Maintainer: does, Clock: clk, Every: time.Second, PruneEvery: time.Hour, Log: zap.NewNop(), Metrics: prometheus.NewRegistry()})
	go s.Run(t.Context())
	for _, rest := range []time.Duration{time.Second, time.Second / 10} {
		clk.WaitForTimers(1)
		clk.Advance(rest)
		<-does.sweeps
		clk.Advance(2 * time.Second)
		does.answer <- nil
	}
}

func TestSweepsContinueDuringAPrune(t *testing.T) {
	t.Parallel()
	clk := clocktest.New(time.Now())
	does := fakeMaintainer{sweeps: make(chan struct{}), prunes: make(chan struct{}), answer: make(chan error)}
	s := sweeper.New(sweeper.Config{Maintainer: does, Clock: clk, Every: time.Second, PruneEvery: time.Second, Log: zap.NewNop()})
	go s.Run(t.Context())
	for range 3 {
		clk.WaitForTimers(1)
		clk.Advance(time.Second)
		<-does.sweeps
		does.answer <- nil
	}
	<-does.prunes
}

func TestAPruneThatIsBehindFollowsEachSweep(t *testing.T) {
	t.Parallel()
	for isBehind, prunes := range map[bool]int{false: 0, true: 2} {
		does := fakeMaintainer{sweeps: make(chan struct{}, 2), prunes: make(chan struct{}, 2), answer: make(chan error), isBehind: isBehind}
		close(does.answer)
		s := sweeper.New(sweeper.Config{Maintainer: does, Clock: clocktest.New(time.Now()), PruneEvery: time.Hour, Log: zap.NewNop()})
		s.Tick(t.Context())
		s.Tick(t.Context())
		require.Len(t, does.prunes, prunes)
	}
}

func TestTick_SumsTrendsBeforePruningUntilTheyHaveCaughtUp(t *testing.T) {
	t.Parallel()
	clk := clocktest.New(time.Now())
	const ticks = 4
	does := fakeMaintainer{sweeps: make(chan struct{}, ticks), prunes: make(chan struct{}, ticks), answer: make(chan error)}
	close(does.answer)
	var prunesBeforeSum []int
	sumTrends := func(context.Context) (isBehind bool, _ error) {
		prunesBeforeSum = append(prunesBeforeSum, len(does.prunes))
		return len(prunesBeforeSum) < 3, nil
	}
	s := sweeper.New(sweeper.Config{Maintainer: does, SumTrends: sumTrends, Clock: clk, PruneEvery: time.Hour, Log: zap.NewNop()})
	clk.Advance(time.Hour)
	for range ticks {
		s.Tick(t.Context())
	}
	require.Equal(t, []int{0, 1, 2}, prunesBeforeSum)
}
