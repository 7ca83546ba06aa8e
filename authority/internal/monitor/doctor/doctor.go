package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/monitor/webhook"
	"github.com/forgeyard/concurrency/authority/internal/replica"
	"github.com/forgeyard/concurrency/shared/boottime"
)

// Config of a Doctor.
type Config struct {
	Core         *coordinator.Core
	Timing       replica.Timing
	Limits       Limits
	Failover     FailoverSettings
	Certificates func() []Certificate        // returns those in use; nil: none
	Echo         func(context.Context) error // tests whether notifications arrive; nil: the store has none
	Log          *zap.Logger                 // nil: no log

	Webhooks func(context.Context) ([]webhook.Health, error) // nil: there are none
}

// Doctor runs the checks of one replica. It is safe for concurrent use.
type Doctor struct {
	cfg     Config
	core    coordinator.Config
	gauges  gauges
	carried carriedState
	blocked *blockedScopeGauge

	runRequested chan struct{} // of capacity 1: somebody waits for a run
	stopped      chan struct{} // closed when Run has returned

	mu         sync.Mutex
	latest     *runResult
	hasCallers bool          // a call of Fresh waits for the next run
	ended      chan struct{} // closed at the end of the next run
}

// runResult is the result of one run. It does not change.
type runResult struct {
	at             time.Time // zero: there was no run yet
	endedAt        boottime.Instant
	wasRequested   bool      // by Fresh
	records        int       // that it has read
	isSilent       bool      // the store has committed nothing for longer than an interval
	isFailing      bool      // the transactions of this replica fail
	verdicts       []verdict // in the order of checks()
	replicas       []Replica
	silentReplicas []Replica
	store          StoreState
	unwell         unwellNodes
	byNode         nodeCounts
}

// New returns a Doctor. It starts nothing. Every check is Unknown until the first run has ended.
func New(cfg Config) *Doctor {
	cfg.Limits, cfg.Log = cfg.Limits.WithDefaults(), cmp.Or(cfg.Log, zap.NewNop())
	d := &Doctor{cfg: cfg, core: cfg.Core.Config(), runRequested: make(chan struct{}, 1), stopped: make(chan struct{}), ended: make(chan struct{})}
	d.latest = runResult{replicas: d.peersToReplicas([]peer{d.localPeer()}), store: StoreState{Kind: d.core.StoreKind}}.withAllChecksFailed("the replica has just started")
	d.gauges = newGauges(d)
	d.blocked = newBlockedScopeGauge(d.core.Metrics)
	if d.core.Metrics != nil {
		d.core.Metrics.MustRegister(newUnwellNodeCollector(func() unwellNodes { return d.currentRun().unwell }))
		d.core.Metrics.MustRegister(newNodeCountCollector(func() nodeCounts { return d.currentRun().byNode }))
	}
	return d
}

// Run runs the checks at once, then on a timer and when Fresh asks, until ctx is done.
func (d *Doctor) Run(ctx context.Context) {
	defer close(d.stopped)
	for ctx.Err() == nil {
		d.runChecks(ctx)
		d.awaitNextRun(ctx)
	}
	d.storeStopNote(ctx)
}

// awaitNextRun blocks until a run is due or requested, or ctx is done. The interval ends early when the
// store begins or ceases to fail, because the alert about that must come within the grace.
func (d *Doctor) awaitNextRun(ctx context.Context) {
	last := d.currentRun()
	// A store that fails now and then must not get a large survey every second.
	shortest := min(max(d.runInterval(last.records)/10, time.Second), d.runInterval(0))
	timer := d.core.Clock.NewTimer(shortest)
	defer timer.Stop()
	for left := d.runInterval(last.records) - shortest; ; left -= shortest {
		select {
		case <-ctx.Done():
			return
		case <-d.runRequested:
			return
		case <-timer.C():
		}
		isSilent := d.isSilent(d.core.Engine.History())
		isFailing := d.core.Engine.JudgeStore().IsFailing()
		if left <= 0 || isSilent != last.isSilent || isFailing != last.isFailing {
			return
		}
		timer.Reset(min(left, shortest))
	}
}

// runInterval is the time between two runs: ten sweeps, or longer after a run that has read many records.
func (d *Doctor) runInterval(records int) time.Duration {
	return max(d.cfg.Timing.Live(), time.Second, time.Duration(records)*pausePerRecord)
}

// Latest returns the latest report at once, with the findings that p may read. It fails if p
// lacks the role to read.
func (d *Doctor) Latest(p access.Operator) (Report, error) {
	if err := p.May(access.Read); err != nil {
		return Report{}, err
	}
	return d.buildReport(readerForUser(p)), nil
}

// Fresh is Latest, but first runs the checks unless another caller has just had them run. A run of the
// timer is never reused, because it can be older than the caller's last change. Fresh blocks until that run has ended or ctx is done.
func (d *Doctor) Fresh(ctx context.Context, p access.Operator) (Report, error) {
	if err := p.May(access.Read); err != nil {
		return Report{}, err
	}
	if ended := d.requestRun(); ended != nil {
		timeout := d.core.Clock.NewTimer(freshTimeout)
		defer timeout.Stop()
		select {
		case <-ended:
		case <-timeout.C():
			return Report{}, fmt.Errorf("the checks have not ended within %s: %w", freshTimeout, context.DeadlineExceeded)
		case <-d.stopped:
			return Report{}, engine.ErrClosed
		case <-ctx.Done():
			return Report{}, ctx.Err()
		}
	}
	return d.Latest(p)
}

// requestRun requests a run, and returns the channel that its end closes. It returns nil if the latest
// run is new enough.
func (d *Doctor) requestRun() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.latest.wasRequested && d.core.Clock.Boot().Sub(d.latest.endedAt) < reuseFor {
		return nil
	}
	d.hasCallers = true
	select {
	case d.runRequested <- struct{}{}:
	default:
	}
	return d.ended
}

// runChecks runs the checks once. Calls must not overlap.
func (d *Doctor) runChecks(ctx context.Context) {
	began := d.core.Clock.Now().UTC()
	f := d.gatherFacts(ctx)
	if ctx.Err() != nil {
		return
	}
	d.recordStoreHistory(f)
	d.excuseSilentPeers(f)
	r := &runResult{
		at:       began,
		records:  f.surveyed,
		replicas: d.peersToReplicas(f.peers),
		store: StoreState{
			Kind:       d.core.StoreKind,
			Version:    f.database.Version,
			Answers:    f.storeErr == nil,
			AnsweredIn: f.storeLatency,
			Generation: f.history.Generation,
			DataLossAt: f.DataLossAt,
			Pause:      f.history.Pause,
			PauseCause: string(f.history.PauseCause),
		},
	}
	r.isSilent = f.silent
	r.isFailing = f.peers[0].Transactions.isFailing()
	r.silentReplicas = d.peersToReplicas(f.silentPeers)
	for _, c := range allChecks() {
		v := c.run(f)
		slices.SortFunc(v.findings, func(a, b finding) int {
			return cmp.Or(cmp.Compare(b.Severity, a.Severity), strings.Compare(a.Evidence, b.Evidence))
		})
		r.verdicts = append(r.verdicts, v)
	}
	r.unwell = findUnwellNodes(f)
	r.byNode = countByNode(f, r.verdicts)
	d.gauges.updateFromFacts(f)
	d.blocked.updateFromFacts(f)
	before := d.buildReport(unrestrictedReader())
	d.publishRun(r)
	d.logChanges(before, d.buildReport(unrestrictedReader()))
}

func (d *Doctor) publishRun(r *runResult) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r.endedAt = d.core.Clock.Boot()
	r.wasRequested = d.hasCallers
	d.hasCallers = false
	d.latest = r
	close(d.ended)
	d.ended = make(chan struct{})
	select {
	case <-d.runRequested: // this run has served them
	default:
	}
}

// currentRun returns the latest run. If the next one is long overdue, no check of it counts.
func (d *Doctor) currentRun() *runResult {
	d.mu.Lock()
	r := d.latest
	d.mu.Unlock()
	if age := d.core.Clock.Boot().Sub(r.endedAt); !r.at.IsZero() && age > d.runInterval(r.records)+outdatedFrom {
		return r.withAllChecksFailed("the last run ended " + formatDuration(age) + " ago")
	}
	return r
}

func (r runResult) withAllChecksFailed(why string) *runResult {
	r.verdicts = slices.Repeat([]verdict{{err: plainError(why)}}, len(allChecks()))
	r.unwell = unwellNodes{}
	r.byNode = nodeCounts{}
	return &r
}

func (d *Doctor) logChanges(before, after Report) {
	for i, c := range after.Checks {
		was := before.Checks[i].Severity
		if before.At.IsZero() {
			was = OK
		}
		switch {
		case c.Severity == was:
		case c.Severity == OK:
			d.cfg.Log.Info("a health check passes again", zap.String("check", c.ID))
		case len(c.Findings) == 0:
			d.cfg.Log.Warn("a health check could not run", zap.String("check", c.ID), zap.String("detail", c.Summary))
		default:
			d.cfg.Log.Warn("a health check fails", zap.String("check", c.ID), zap.Stringer("severity", c.Severity),
				zap.Int("findings", len(c.Findings)+c.More), zap.String("first", c.Findings[0].Evidence))
		}
	}
}

// Limits are the part "doctor" of the configuration: from when on something is a finding.
type Limits struct {
	LongWait          time.Duration `config:"long_wait"`          // warn when a request has waited, or a handover has lasted, this long
	QueueWindow       time.Duration `config:"queue_window"`       // warn when a queue has grown for this long
	UnusedReservation time.Duration `config:"unused_reservation"` // warn when a reservation is unused this long after its start
	Certificate       time.Duration `config:"certificate"`        // warn when a certificate expires within this time
	SlowStore         time.Duration `config:"slow_store"`         // warn when transactions or small reads take longer
	LongTransaction   time.Duration `config:"long_transaction"`   // warn when another client of the database has a transaction open this long
	Ignore            []string      `config:"ignore"`             // ids of the checks to disable
}

// DefaultLimits returns the defaults.
func DefaultLimits() Limits {
	return Limits{
		LongWait:          15 * time.Minute,
		QueueWindow:       5 * time.Minute,
		UnusedReservation: time.Hour,
		Certificate:       30 * 24 * time.Hour,
		SlowStore:         500 * time.Millisecond,
		LongTransaction:   10 * time.Minute,
	}
}

// WithDefaults returns l with the default for each limit that is zero.
func (l Limits) WithDefaults() Limits {
	d := DefaultLimits()
	l.LongWait, l.QueueWindow = cmp.Or(l.LongWait, d.LongWait), cmp.Or(l.QueueWindow, d.QueueWindow)
	l.UnusedReservation, l.Certificate = cmp.Or(l.UnusedReservation, d.UnusedReservation), cmp.Or(l.Certificate, d.Certificate)
	l.SlowStore, l.LongTransaction = cmp.Or(l.SlowStore, d.SlowStore), cmp.Or(l.LongTransaction, d.LongTransaction)
	return l
}

// The work of one run is bounded by these. docs/reference/doctor.md lists them.
const (
	maxRows            = 100_000 // of each kind that has not ended; beyond: the checks are Unknown
	epochsPerRun       = 5_000   // scopes
	nodesPerRun        = 64      // that are asked for their holds, and as many that had a finding before
	maxRegressedEpochs = 1_000   // regressed epochs that are kept between runs

	callTimeout = 3 * time.Second // of a small call of the store; each call has two attempts
	readTimeout = 6 * time.Second // of one that reads many rows
	echoTimeout = 2 * time.Second

	// The survey gets more than readTimeout for each record that the last one has read.
	timeoutPerRecord = 100 * time.Microsecond
	maxSurveyTimeout = 18 * time.Second

	// pausePerRecord keeps the runs at a few percent of one core, however much is held.
	pausePerRecord = 500 * time.Microsecond

	reuseFor     = 3 * time.Second  // Fresh starts no run for so long after the last one that it has requested
	freshTimeout = 45 * time.Second // of Fresh
	outdatedFrom = time.Minute      // a result is outdated when the next one is so late
)

// OpsPath is the route of all checks on the ops port. One check is at OpsPath/ID.
const OpsPath = "/checks"

// opsReport has no text of a finding or an error, because the ops port has no authentication.
type opsReport struct {
	Severity  string     `json:"severity"`
	CheckedAt time.Time  `json:"checked_at,omitzero"`
	Checks    []opsCheck `json:"checks"`
}

type opsCheck struct {
	ID       string `json:"id"`
	Title    string `json:"title"`
	Severity string `json:"severity"`
	Findings int    `json:"findings"`
	Ignored  bool   `json:"ignored,omitempty"`
}

// ServeHTTP responds from the latest run. The status is 200 for OK, 429 for Warning and 503 for the
// rest, which is how Consul's HTTP checks tell passing, warning and critical apart.
func (d *Doctor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, OpsPath), "/")
	if id != "" && !slices.Contains(IDs(), id) {
		http.Error(w, "no such check: must be one of "+strings.Join(IDs(), ", "), http.StatusNotFound)
		return
	}
	report := d.buildReport(unrestrictedReader())
	out, worst := opsReport{CheckedAt: report.At}, OK
	for _, c := range report.Checks {
		if id == "" || id == c.ID {
			worst = max(worst, c.Severity)
			out.Checks = append(out.Checks, opsCheck{ID: c.ID, Title: c.Title, Severity: c.Severity.String(), Findings: len(c.Findings) + c.More, Ignored: c.Ignored})
		}
	}
	out.Severity = worst.String()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader([...]int{OK: http.StatusOK, Warning: http.StatusTooManyRequests, Unknown: http.StatusServiceUnavailable, Critical: http.StatusServiceUnavailable}[worst])
	_ = json.NewEncoder(w).Encode(out) // the caller has gone
}
