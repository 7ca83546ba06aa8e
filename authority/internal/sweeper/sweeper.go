package sweeper

import (
	"context"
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
}

// collectEvery is the number of sweeps from one CollectReports to the next.
const collectEvery = 5

// Config of a Sweeper.
type Config struct {
	Maintainer Maintainer
	Clock      clock.Clock
	Every      time.Duration
	PruneEvery time.Duration
	Timeout    time.Duration // of one round; 0: none
	Log        *zap.Logger
	Metrics    prometheus.Registerer
}

// Sweeper runs rounds on a timer.
type Sweeper struct {
	cfg    Config
	rounds *prometheus.CounterVec
	ticks  int
	pruned boottime.Instant
}

// New returns a Sweeper. It does nothing until Run or Tick is called.
func New(cfg Config) *Sweeper {
	s := &Sweeper{cfg: cfg, pruned: cfg.Clock.Boot(), rounds: promauto.With(cfg.Metrics).NewCounterVec(prometheus.CounterOpts{
		Name: "forgeyard_sweeps_total", Help: "Rounds of the sweeper, by result.",
	}, []string{"result"})}
	s.rounds.WithLabelValues("sweep") // alerts need both series from the start
	s.rounds.WithLabelValues("sweep-failed")
	return s
}

// Run sweeps until ctx is done. After a long sweep it rests only for a moment, because more may be due.
func (s *Sweeper) Run(ctx context.Context) {
	timer := s.cfg.Clock.NewTimer(s.cfg.Every)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		began := s.cfg.Clock.Boot()
		s.Tick(ctx)
		timer.Reset(max(s.cfg.Every-s.cfg.Clock.Boot().Sub(began), s.cfg.Every/10))
	}
}

// Tick runs one sweep, and the rarer rounds that are due. Call it instead of Run, one at a time.
func (s *Sweeper) Tick(ctx context.Context) {
	s.runRound(ctx, "sweep", s.cfg.Maintainer.Sweep)
	if s.ticks++; s.ticks%collectEvery == 0 {
		s.runRound(ctx, "collect-reports", s.cfg.Maintainer.CollectReports)
	}
	if at := s.cfg.Clock.Boot(); at.Sub(s.pruned) >= s.cfg.PruneEvery {
		s.pruned = at
		s.runRound(ctx, "prune", s.cfg.Maintainer.Prune)
	}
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
