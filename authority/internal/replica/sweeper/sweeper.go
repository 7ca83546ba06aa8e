package sweeper

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Maintainer is what the sweeper calls.
type Maintainer interface {
	Sweep(ctx context.Context) error
	Prune(ctx context.Context) error
	CollectReports(ctx context.Context) error
	IsBehind() bool // the last Prune has left work
}

// collectEvery is the number of sweeps from one CollectReports to the next.
const collectEvery = 5

// Config of a Sweeper.
type Config struct {
	Maintainer Maintainer
	// SumTrends runs before each round of pruning, which may delete the leases that it reads. It may be nil.
	SumTrends  func(context.Context) (isBehind bool, _ error)
	Clock      clock.Clock
	Every      time.Duration
	PruneEvery time.Duration // while neither pruning nor summing is behind
	Timeout    time.Duration // of one round; 0: none
	Log        *zap.Logger
	Metrics    prometheus.Registerer
}

// Sweeper runs rounds on a timer.
type Sweeper struct {
	cfg    Config
	rounds *prometheus.CounterVec
	ticks  int
	pruned boottime.Instant // when the last round of pruning began

	isPruning       atomic.Bool
	areTrendsBehind bool // written only while isPruning
}

// New returns a Sweeper. It does nothing until Run or Tick is called.
func New(cfg Config) *Sweeper {
	s := &Sweeper{
		cfg:    cfg,
		pruned: cfg.Clock.Boot(),
		rounds: promauto.With(cfg.Metrics).NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_sweeps_total",
			Help: "Rounds of the sweeper: `sweep`, `collect-reports`, `prune` and `sum-trends`, each also with `-failed`. " +
				"`prune-behind` counts the rounds of pruning that left old records.",
		}, []string{"result"}),
	}
	for _, round := range []string{"sweep", "collect-reports", "sum-trends", "prune"} {
		s.rounds.WithLabelValues(round) // alerts need these series from the start
		s.rounds.WithLabelValues(round + "-failed")
	}
	s.rounds.WithLabelValues("prune-behind")
	return s
}

// Run sweeps until ctx is done. After a long sweep it rests only for a moment, because more may be due.
// Pruning runs beside the sweeps, so that it delays no expiry. It begins after a sweep, which would have
// noticed a data loss.
func (s *Sweeper) Run(ctx context.Context) {
	var pruning sync.WaitGroup
	defer pruning.Wait()
	timer := s.cfg.Clock.NewTimer(s.cfg.Every)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		began := s.cfg.Clock.Boot()
		s.sweepAndCollect(ctx)
		if s.beginPruneIfDue() {
			pruning.Go(func() { s.runPrune(ctx) })
		}
		timer.Reset(max(s.cfg.Every-s.cfg.Clock.Boot().Sub(began), s.cfg.Every/10))
	}
}

// Tick runs one sweep, and the rarer rounds that are due. Call it instead of Run, one at a time.
func (s *Sweeper) Tick(ctx context.Context) {
	s.sweepAndCollect(ctx)
	if s.beginPruneIfDue() {
		s.runPrune(ctx)
	}
}

func (s *Sweeper) sweepAndCollect(ctx context.Context) {
	s.runRound(ctx, "sweep", s.cfg.Maintainer.Sweep)
	s.ticks++
	if s.ticks%collectEvery == 0 {
		s.runRound(ctx, "collect-reports", s.cfg.Maintainer.CollectReports)
	}
}

// beginPruneIfDue reports whether the caller must call runPrune.
func (s *Sweeper) beginPruneIfDue() bool {
	if s.isPruning.Load() {
		return false
	}
	now := s.cfg.Clock.Boot()
	isBehind := s.cfg.Maintainer.IsBehind() || s.areTrendsBehind
	if now.Sub(s.pruned) < s.cfg.PruneEvery && !isBehind {
		return false
	}
	s.pruned = now
	s.isPruning.Store(true)
	return true
}

func (s *Sweeper) runPrune(ctx context.Context) {
	defer s.isPruning.Store(false)
	if s.cfg.SumTrends != nil {
		s.runRound(ctx, "sum-trends", s.sumTrends)
	}
	s.runRound(ctx, "prune", s.cfg.Maintainer.Prune)
	if s.cfg.Maintainer.IsBehind() {
		s.rounds.WithLabelValues("prune-behind").Inc()
	}
}

func (s *Sweeper) sumTrends(ctx context.Context) (err error) {
	s.areTrendsBehind, err = s.cfg.SumTrends(ctx)
	return err
}

func (s *Sweeper) runRound(ctx context.Context, what string, do func(context.Context) error) {
	if s.cfg.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.cfg.Timeout)
		defer cancel()
	}
	if err := do(ctx); err != nil {
		s.rounds.WithLabelValues(what + "-failed").Inc()
		s.cfg.Log.Warn(what, zap.Error(err))
		return
	}
	s.rounds.WithLabelValues(what).Inc()
}
