package sidecartest

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Options configure a Sidecar and its Authority. The zero value works.
type Options struct {
	Budget lease.Budget // zero: Lasting
	Grace  time.Duration
	// OnUncleanEnd is the policy of every scope; empty: the default of its kind.
	OnUncleanEnd     lease.OnUncleanEnd
	PassFor          time.Duration  // the same for pass_for, and for the max_hold that it requires
	Confine          policy.Confine // the same for confine
	SupersedeCleanup bool           // the same for supersede_cleanup
	// BaseURLs replaces the URLs of the proxy; nil: one provider named tracker.
	BaseURLs  func(ownership.Key) map[string]string
	Providers []forward.Provider // of raw connections
	Cleaner   keeper.Cleaner     // nil: no scope has a reset hook
	Patience  time.Duration      // of callers with an idempotency key; 0: the default of package once
	// OwnsScopes is what the authority tells a job whose own site is down; nil: no.
	OwnsScopes func() bool
}

// T is what a Sidecar needs of a test. An example has its own implementation.
type T interface {
	zaptest.TestingT
	Helper()
	Cleanup(func())
}

// Sidecar is a running sidecar, the node "node-a".
type Sidecar struct {
	*Parts
	Socket    string
	Authority *Authority
	Clock     *Clock // of the sidecar. Its callers have that of the machine

	t    T
	opts Options
	dir  string
	once sync.Once
	stop func()
}

// startTime is on the clock of the authority at Start. Before 2026 the first generation is 1.
var startTime = time.Date(2025, 1, 2, 15, 4, 5, 0, time.UTC)

// FirstEpoch is the epoch of the first lease of every scope: 1099511627777.
const FirstEpoch epoch.Epoch = 1<<epoch.CounterBits + 1

// Start starts an authority and a sidecar that is registered with it. Both stop with the test.
func Start(t T, opts Options) *Sidecar {
	t.Helper()
	opts.Budget = cmp.Or(opts.Budget, Lasting())
	if opts.BaseURLs == nil {
		opts.BaseURLs = func(k ownership.Key) map[string]string {
			return map[string]string{"tracker": "http://127.0.0.1:9/h/" + k.Secret() + "/tracker/"}
		}
	}
	dir, err := os.MkdirTemp("", "fy-local-") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &Sidecar{t: t, opts: opts, dir: dir, Socket: filepath.Join(dir, "s"), Clock: startClock(t)}
	s.Authority = newAuthority(t, opts, s.Clock, startTime)
	s.Run()
	t.Cleanup(s.Stop)
	return s
}

// Stop stops the sidecar without closing its session, so the authority keeps its leases.
func (s *Sidecar) Stop() { s.once.Do(s.stop) }

// Run starts the sidecar again on the same files after Stop. It resumes its session.
func (s *Sidecar) Run() {
	t := s.t
	ctx, cancel := context.WithCancel(context.Background())
	level := zap.NewAtomicLevelAt(zap.DebugLevel)
	log := zaptest.NewLogger(t, zaptest.Level(level))
	s.Parts = Open(t, Machine{
		Node: thisNode, Dir: s.dir, Clock: s.Clock, EffectClock: effectClock{s.Clock}, Log: log, Authority: s.Authority,
		Budget: s.opts.Budget, Grace: s.opts.Grace, SettleTimeout: time.Second, Cleaner: s.opts.Cleaner, Patience: s.opts.Patience, OwnsScopes: s.opts.OwnsScopes,
	})
	k := s.Keeper
	raw, err := forward.New(forward.Config{
		Node: thisNode, Providers: s.opts.Providers, Gate: s.Gate, Journal: s.Journal, Confirmer: k, Clock: effectClock{s.Clock}, Log: log,
		Registerer: prometheus.NewRegistry(), TTL: s.opts.Budget.TTL, Dir: filepath.Join(s.dir, "holds"),
	})
	require.NoError(t, err)
	l, err := localapi.Listen(s.Socket)
	require.NoError(t, err)
	api := s.LocalAPI(s.opts.BaseURLs, raw.Addresses)
	var running sync.WaitGroup
	running.Go(func() { _ = k.Run(ctx, s.Authority) }) // it ends with ctx
	running.Go(func() {
		s.Authority.Link.Run(ctx, k, nodetest.Peer{Node: thisNode, Tenants: tenants, Nudged: k.Nudged, Woken: api.Wake})
	})
	s.Authority.awaitRegistration()
	running.Go(func() {
		if err := api.Serve(ctx, l); err != nil && ctx.Err() == nil {
			t.Errorf("serve: %v", err)
		}
	})
	running.Go(func() { _ = raw.Serve(ctx) })      // it ends with ctx
	running.Go(func() { _ = s.Attempts.Run(ctx) }) // it ends with ctx
	s.once = sync.Once{}
	s.stop = func() {
		cancel()
		running.Wait()
		l.Close() // Serve does not if it has not begun
		s.Close()
		level.SetLevel(zap.FatalLevel) // an unfinished effect ends at its deadline, when the test may be over
	}
}

// BackdateSession makes the last confirmation that a stopped sidecar has stored older than its ttl.
func (s *Sidecar) BackdateSession() {
	c, _, err := cache.Open(cache.Config{Dir: s.dir})
	require.NoError(s.t, err)
	stored, err := c.Load()
	session := stored.Session
	require.NoError(s.t, err)
	require.NotZero(s.t, session, "nothing was stored of the session")
	session.ConfirmedAt = s.Clock.Boot().Add(-2 * s.opts.Budget.TTL)
	require.NoError(s.t, c.Apply(session))
	require.NoError(s.t, c.Close())
}
