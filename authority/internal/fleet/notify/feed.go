package notify

import (
	"context"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Notices carries short texts between the replicas of one store.
type Notices interface {
	// Notify sends each text to every replica that listens.
	Notify(ctx context.Context, texts []string) error
	// Listen calls ready once and heard for each text, until ctx is done or the
	// connection is lost.
	Listen(ctx context.Context, ready func(), heard func(text string)) error
}

// Nudger tells connected nodes.
type Nudger interface {
	// Nudge returns those whose session is not connected to this replica.
	Nudge([]decide.Moved) (elsewhere []decide.Moved)
}

// Config of a Feed.
type Config struct {
	Notices Notices // nil: there is one replica only, as with the embedded store
	Nudger  Nudger
	Clock   clock.Clock
	Log     *zap.Logger
	Metrics prometheus.Registerer
}

const (
	gap          = 20 * time.Millisecond // between two sendings
	sendTimeout  = 2 * time.Second
	mostPending  = 16384 // sessions; beyond: heartbeats tell
	firstBackoff = 100 * time.Millisecond
	maxBackoff   = 5 * time.Second
)

// Feed is safe for concurrent use.
type Feed struct {
	cfg     Config
	metrics *metrics
	echoes  chan struct{} // of capacity 1: the text of Echo was heard

	mu      sync.Mutex
	pending map[string]decide.Moved // by session
	due     chan struct{}           // of capacity 1: something is pending
}

// New makes a feed; Run works.
func New(cfg Config) *Feed {
	return &Feed{cfg: cfg, metrics: newMetrics(cfg.Metrics), pending: map[string]decide.Moved{}, due: make(chan struct{}, 1), echoes: make(chan struct{}, 1)}
}

// Moved tells the nodes that are connected here, and other replicas of the
// rest.
func (f *Feed) Moved(moved []decide.Moved) {
	elsewhere := f.cfg.Nudger.Nudge(moved)
	if f.cfg.Notices == nil || len(elsewhere) == 0 {
		return
	}
	f.mu.Lock()
	for _, m := range elsewhere {
		was, known := f.pending[m.Session]
		switch {
		case !known && len(f.pending) >= mostPending:
			f.metrics.dropped.Inc()
		case !known || was.Version.Before(m.Version):
			f.pending[m.Session] = decide.Moved{Session: m.Session, Node: m.Node, Version: m.Version}
		}
	}
	f.mu.Unlock()
	select {
	case f.due <- struct{}{}:
	default:
	}
}

// Run sends and listens until ctx is done.
func (f *Feed) Run(ctx context.Context) {
	if f.cfg.Notices == nil {
		return
	}
	var listening sync.WaitGroup
	listening.Go(func() { f.listen(ctx) })
	defer listening.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.due:
		}
		f.send(ctx)
		_ = clock.Wait(ctx, f.cfg.Clock, gap) // the loop ends with ctx
	}
}

func (f *Feed) send(ctx context.Context) {
	f.mu.Lock()
	moved := f.pending
	f.pending = map[string]decide.Moved{}
	f.mu.Unlock()
	if len(moved) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if err := f.cfg.Notices.Notify(ctx, encode(moved)); err != nil {
		f.metrics.sent.WithLabelValues("failed").Add(float64(len(moved)))
		f.cfg.Log.Info("notice not sent: nodes learn of the change with their next heartbeat", zap.Int("sessions", len(moved)), zap.Error(err))
		return
	}
	f.metrics.sent.WithLabelValues("sent").Add(float64(len(moved)))
}

func (f *Feed) listen(ctx context.Context) {
	pause := backoff.NewExponentialBackOff(backoff.WithInitialInterval(firstBackoff),
		backoff.WithMaxInterval(maxBackoff), backoff.WithMaxElapsedTime(0), backoff.WithRandomizationFactor(0.5))
	for ctx.Err() == nil {
		err := f.cfg.Notices.Listen(ctx, func() {
			pause.Reset()
			f.metrics.listening.Set(1)
		}, f.hear)
		f.metrics.listening.Set(0)
		if ctx.Err() != nil {
			return
		}
		f.metrics.lost.Inc()
		wait := pause.NextBackOff()
		f.cfg.Log.Warn("no notices from other replicas: nodes learn of changes with their next heartbeat", zap.Duration("retry_in", wait), zap.Error(err))
		_ = clock.Wait(ctx, f.cfg.Clock, wait) // the loop ends with ctx
	}
}

func (f *Feed) hear(text string) {
	if text == echoText {
		f.noteEcho()
		return
	}
	moved, err := decode(text)
	if err != nil {
		f.metrics.heard.WithLabelValues("malformed").Inc()
		f.cfg.Log.Warn("notice not understood", zap.Error(err))
		return
	}
	elsewhere := f.cfg.Nudger.Nudge(moved)
	f.metrics.heard.WithLabelValues("elsewhere").Add(float64(len(elsewhere)))
	f.metrics.heard.WithLabelValues("here").Add(float64(len(moved) - len(elsewhere)))
}
