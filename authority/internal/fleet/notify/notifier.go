package notify

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
)

// Notices carries short texts between the replicas of one store.
type Notices interface {
	// Notify sends each text to every replica that listens.
	Notify(ctx context.Context, texts []string) error
	// Listen calls ready once and heard for each text, until ctx is done or the
	// connection is lost.
	Listen(ctx context.Context, ready func(), heard func(text string)) error
}

// Nudger notifies connected nodes.
type Nudger interface {
	// Nudge returns those whose session is not connected to this replica.
	Nudge([]decide.Moved) (elsewhere []decide.Moved)
	// WakeKeyWatchers notifies those that wait for one of these keys.
	WakeKeyWatchers(ended []idempotency.ID)
}

// Config of a Notifier.
type Config struct {
	Notices Notices // nil: there is one replica only, as with the embedded store
	Nudger  Nudger
	Clock   clock.Clock
	Log     *zap.Logger
	Metrics prometheus.Registerer
}

const (
	minSendInterval = 20 * time.Millisecond
	sendTimeout     = 2 * time.Second
	maxPending      = 16384 // sessions, and as many keys; the others learn of the change when they next ask
	firstBackoff    = 100 * time.Millisecond
	maxBackoff      = 5 * time.Second
)

// Notifier sends and receives the hints of one replica. It is safe for concurrent use.
type Notifier struct {
	cfg     Config
	metrics *metrics
	echoes  chan struct{} // of capacity 1: the text of Echo was heard
	// storeResponds has the capacity 1. It ends the pause before the next attempt to listen.
	storeResponds chan struct{}

	mu          sync.Mutex
	pending     map[string]decide.Moved // by session
	pendingKeys []idempotency.ID
	due         chan struct{} // of capacity 1: something is pending
}

// New returns a Notifier. It does nothing until Run is called.
func New(cfg Config) *Notifier {
	return &Notifier{
		cfg:           cfg,
		metrics:       newMetrics(cfg.Metrics),
		pending:       map[string]decide.Moved{},
		due:           make(chan struct{}, 1),
		echoes:        make(chan struct{}, 1),
		storeResponds: make(chan struct{}, 1),
	}
}

// Moved notifies the nodes that are connected here, and queues a notice to the other replicas for
// the rest.
func (f *Notifier) Moved(moved []decide.Moved) {
	elsewhere := f.cfg.Nudger.Nudge(moved)
	if f.cfg.Notices == nil || len(elsewhere) == 0 {
		return
	}
	f.mu.Lock()
	for _, m := range elsewhere {
		was, known := f.pending[m.Session]
		switch {
		case !known && len(f.pending) >= maxPending:
			f.metrics.dropped.Inc()
		case !known || was.Version.Before(m.Version):
			f.pending[m.Session] = decide.Moved{Session: m.Session, Node: m.Node, Version: m.Version}
		}
	}
	f.mu.Unlock()
	signalOnce(f.due)
}

// KeysEnded notifies the nodes here that wait for these keys, and queues a notice to the other replicas.
func (f *Notifier) KeysEnded(ended []idempotency.ID) {
	f.cfg.Nudger.WakeKeyWatchers(ended)
	if f.cfg.Notices == nil {
		return
	}
	f.mu.Lock()
	if len(f.pendingKeys) < maxPending {
		f.pendingKeys = append(f.pendingKeys, ended...)
	}
	f.mu.Unlock()
	signalOnce(f.due)
}

// Run sends and listens until ctx is done.
func (f *Notifier) Run(ctx context.Context) {
	if f.cfg.Notices == nil {
		return
	}
	var listening sync.WaitGroup
	listening.Go(func() { f.listenWithRetry(ctx) })
	defer listening.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.due:
		}
		f.sendPending(ctx)
		_ = clock.Wait(ctx, f.cfg.Clock, minSendInterval) // the loop ends with ctx
	}
}

func (f *Notifier) sendPending(ctx context.Context) {
	f.mu.Lock()
	moved := f.pending
	f.pending = map[string]decide.Moved{}
	keys := f.pendingKeys
	f.pendingKeys = nil
	f.mu.Unlock()
	if len(moved) == 0 && len(keys) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if err := f.cfg.Notices.Notify(ctx, encodeNotices(moved, keys)); err != nil {
		f.metrics.sent.WithLabelValues("failed").Add(float64(len(moved)))
		f.cfg.Log.Info("notice not sent: nodes learn of the change with their next heartbeat", zap.Int("sessions", len(moved)), zap.Int("keys", len(keys)), zap.Error(err))
		return
	}
	f.metrics.sent.WithLabelValues("sent").Add(float64(len(moved)))
}

func (f *Notifier) listenWithRetry(ctx context.Context) {
	pause := clock.NewBackoff(firstBackoff, maxBackoff, 0.5)
	for ctx.Err() == nil {
		err := f.cfg.Notices.Listen(ctx, func() {
			pause.Reset()
			f.metrics.listening.Set(1)
		}, f.handleNotice)
		f.metrics.listening.Set(0)
		if ctx.Err() != nil {
			return
		}
		f.metrics.lost.Inc()
		wait := pause.NextBackOff()
		f.cfg.Log.Warn("no notices from other replicas: nodes learn of changes with their next heartbeat", zap.Duration("retry_in", wait), zap.Error(err))
		timer := f.cfg.Clock.NewTimer(wait)
		select {
		case <-timer.C():
		case <-f.storeResponds:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

func (f *Notifier) handleNotice(text string) {
	if text == echoText {
		signalOnce(f.echoes)
		return
	}
	moved, keys, err := decodeNotice(text)
	if err != nil {
		f.metrics.heard.WithLabelValues("malformed").Inc()
		f.cfg.Log.Warn("notice not understood", zap.Error(err))
		return
	}
	f.cfg.Nudger.WakeKeyWatchers(keys)
	elsewhere := f.cfg.Nudger.Nudge(moved)
	f.metrics.heard.WithLabelValues("elsewhere").Add(float64(len(elsewhere)))
	f.metrics.heard.WithLabelValues("here").Add(float64(len(moved) - len(elsewhere)))
}
