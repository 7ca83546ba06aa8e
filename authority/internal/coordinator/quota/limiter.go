package quota

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

const (
	recountEvery   = time.Second
	recountTimeout = 10 * time.Second
	// recountShare: the pause after a read of the store is at least so many times as long as the read.
	recountShare = 20
)

// Limiter applies quotas and rates. It is safe for concurrent use. A nil Limiter admits everything.
type Limiter struct {
	store    store.Usages
	clock    clock.Clock
	log      *zap.Logger
	refusals *prometheus.CounterVec
	failures prometheus.Counter

	rules   atomic.Pointer[rules] // nil: none
	reading sync.Mutex            // one read of the store at a time

	mu      sync.Mutex
	ledger  *ledger
	pending totals // admitted, and not answered yet
	buckets buckets
	// undecided counts the scopes of unanswered requests that may pass a quota.
	undecided map[operationID]int
	quiet     map[string]time.Duration // until when a refusal is not logged again
}

type rules struct {
	tenants, nodes ruleList
	counted        bool // Config.hasCountQuotas
}

// New returns a Limiter without rules. It starts nothing.
func New(s store.Usages, c clock.Clock, log *zap.Logger, reg prometheus.Registerer) *Limiter {
	f := promauto.With(reg)
	l := &Limiter{
		store:     s,
		clock:     c,
		log:       log,
		ledger:    newLedger(nil),
		pending:   totals{},
		buckets:   buckets{},
		quiet:     map[string]time.Duration{},
		undecided: map[operationID]int{},
		refusals: f.NewCounterVec(prometheus.CounterOpts{
			Name: "forgeyard_quota_refusals_total",
			Help: "Requests that a quota or rate limit rejected.",
		}, []string{"of", "limit"}),
		failures: f.NewCounter(prometheus.CounterOpts{
			Name: "forgeyard_quota_recount_failures_total",
			Help: "Failed reads of quota usage. Quotas then miss the changes of other replicas.",
		}),
	}
	for _, limit := range []string{"max_leases", "max_waiting", "rate"} {
		l.refusals.WithLabelValues("tenant", limit)
		l.refusals.WithLabelValues("node", limit)
	}
	return l
}

// Replace puts c in force and fills every bucket. If c has quotas, it blocks while it reads what
// is held. It does not check c: Config.Problems does.
func (l *Limiter) Replace(ctx context.Context, c Config) {
	var next *rules
	if len(c.Tenants)+len(c.Nodes) > 0 {
		next = &rules{tenants: newRuleList(c.Tenants), nodes: newRuleList(c.Nodes), counted: c.hasCountQuotas()}
	}
	l.mu.Lock()
	l.rules.Store(next)
	clear(l.buckets)
	l.mu.Unlock()
	l.Recount(ctx)
}

func (l *Limiter) hasCountQuotas() bool {
	r := l.rules.Load()
	return r != nil && r.counted
}

// Committed records the leases that a transaction of this replica has ended, and the requests that
// have left their queues in it.
func (l *Limiter) Committed(ended []lease.Lease, served []waitqueue.Waiter) {
	if l == nil || !l.hasCountQuotas() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range served {
		l.ledger.remove(entryID{id: w.ID, waits: true})
		if w.State == waitqueue.Granted {
			l.recordLeases(w)
		}
	}
	for _, e := range ended {
		l.ledger.remove(entryID{id: e.ID})
	}
}

func (l *Limiter) recordLeases(w waitqueue.Waiter) {
	for _, a := range w.LeaseRequests() {
		l.ledger.put(entryID{id: a.Lease}, entry{session: w.Session, tenants: []string{a.Scope.Tenant()}})
	}
}

// Run calls Recount until ctx is done.
func (l *Limiter) Run(ctx context.Context) {
	timer := l.clock.NewTimer(recountEvery)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		began := l.clock.Mono()
		l.Recount(ctx)
		timer.Reset(min(max(recountEvery, recountShare*(l.clock.Mono()-began)), recountTimeout))
	}
}

// Recount replaces the ledger by what the store has, if a quota is configured. When the read
// fails, the ledger stays. Requests are admitted meanwhile.
func (l *Limiter) Recount(ctx context.Context) {
	l.reading.Lock()
	defer l.reading.Unlock()
	if !l.prepareRecount() {
		return
	}
	read, cancel := context.WithTimeout(ctx, recountTimeout)
	defer cancel()
	uses, err := l.store.Usage(read)
	if err != nil {
		if ctx.Err() == nil {
			l.failures.Inc()
			l.log.Warn("cannot read what is held: quotas count on from the last read", zap.Error(err))
		}
		return
	}
	next := newLedger(uses)
	l.mu.Lock()
	defer l.mu.Unlock()
	next.replayChanges(l.ledger)
	l.ledger = next
}

// prepareRecount drops what is no longer needed, and reports whether the store is to be read.
func (l *Limiter) prepareRecount() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.Mono()
	passed := func(_ string, at time.Duration) bool { return at <= now }
	maps.DeleteFunc(l.buckets, passed)
	maps.DeleteFunc(l.quiet, passed)
	if !l.hasCountQuotas() {
		l.ledger = newLedger(nil)
		return false
	}
	l.ledger.resetChanges()
	return true
}
