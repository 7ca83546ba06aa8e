package healthwriter

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	// Pause is the time between two transactions.
	Pause = time.Second
	// MaxBatch bounds the reports of one transaction. The embedded store grants nothing meanwhile.
	MaxBatch = 250

	writeTimeout = 10 * time.Second
)

// Store is what the Writer needs of store.Store.
type Store interface {
	ReportHealth(ctx context.Context, reports []store.HealthReport) error
}

// Writer gathers reports. Use New, then Run.
type Writer struct {
	store   Store
	clock   clock.Clock
	log     *zap.Logger
	results *prometheus.CounterVec
	noted   chan struct{}

	mu      sync.Mutex
	pending map[pendingKey]store.HealthReport
}

// pendingKey keeps a conflict from replacing the node's own report.
type pendingKey struct {
	node       string
	isConflict bool
}

func keyOf(r store.HealthReport) pendingKey {
	return pendingKey{node: store.NodeKey(r.Node, r.Tenants), isConflict: r.Report.IsConflict()}
}

// New returns a Writer. With a nil registerer it exports no metric.
func New(s Store, c clock.Clock, log *zap.Logger, reg prometheus.Registerer) *Writer {
	w := &Writer{
		store:   s,
		clock:   c,
		log:     log,
		noted:   make(chan struct{}, 1),
		pending: map[pendingKey]store.HealthReport{},
		results: promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_node_health_reports_total",
			Help: "Health reports of nodes, by the result of their write. A failed write is retried.",
		}, []string{"result"}),
	}
	w.results.WithLabelValues("stored")
	w.results.WithLabelValues("failed")
	return w
}

// Note takes a report in place of any unwritten one of the same node and kind.
func (w *Writer) Note(r store.HealthReport) {
	w.mu.Lock()
	w.pending[keyOf(r)] = r
	w.mu.Unlock()
	w.wakeRunLoop()
}

func (w *Writer) wakeRunLoop() {
	select {
	case w.noted <- struct{}{}:
	default:
	}
}

// Run writes until ctx ends.
func (w *Writer) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.noted:
		}
		if batch := w.takeBatch(); len(batch) > 0 {
			w.writeBatch(ctx, batch)
			_ = clock.Wait(ctx, w.clock, Pause) // the loop sees the end of ctx
		}
	}
}

// takeBatch removes a batch from the pending reports. It has at most one report for a node.
func (w *Writer) takeBatch() (batch []store.HealthReport) {
	w.mu.Lock()
	defer w.mu.Unlock()
	hasNode := map[string]bool{}
	for key, r := range w.pending {
		if len(batch) == MaxBatch {
			break
		}
		if !hasNode[key.node] {
			hasNode[key.node] = true
			batch = append(batch, r)
			delete(w.pending, key)
		}
	}
	if len(w.pending) > 0 {
		w.wakeRunLoop()
	}
	return batch
}

// writeBatch stores a batch. After a failure it puts back the reports that no newer one has replaced.
func (w *Writer) writeBatch(ctx context.Context, batch []store.HealthReport) {
	limited, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := w.store.ReportHealth(limited, batch)
	if err == nil {
		w.results.WithLabelValues("stored").Add(float64(len(batch)))
		return
	}
	if ctx.Err() != nil {
		return
	}
	w.results.WithLabelValues("failed").Add(float64(len(batch)))
	w.log.Warn("store the health of nodes", zap.Int("reports", len(batch)), zap.Error(err))
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range batch {
		key := keyOf(r)
		if _, newer := w.pending[key]; !newer {
			w.pending[key] = r
		}
	}
	w.wakeRunLoop()
}
