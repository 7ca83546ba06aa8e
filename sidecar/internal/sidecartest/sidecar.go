package sidecartest

import (
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/environment"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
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
	// Rules follow those of every scope.
	Rules []policy.Rule
	// Providers are added to the HTTP provider "tracker", at which nothing listens, or replace it by its name.
	Providers   []sidecar.ProviderConfig
	Cleaning    []sidecar.CleaningConfig
	ProxyListen string        // empty: the default of proxy.listen
	Patience    time.Duration // of callers with an idempotency key; 0: the default of package once
	// SettleTimeout is one second if it is zero.
	SettleTimeout time.Duration
	// WrapLocal changes the listener of the local API, to imitate an older sidecar. It may be nil.
	WrapLocal func(net.Listener) net.Listener
	// IsGuest gives the sidecar a witness: see Sidecar.Hardware.
	IsGuest bool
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
	environment.Parts
	Socket    string
	Authority *Authority
	Clock     *Clock         // of the sidecar. Its callers have that of the machine
	Hardware  *HardwareClock // nil without Options.IsGuest

	t    T
	opts Options
	dir  string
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
	dir, err := os.MkdirTemp("", "fy-local-") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &Sidecar{t: t, opts: opts, dir: dir, Socket: filepath.Join(dir, "s"), Clock: startClock(t)}
	if opts.IsGuest {
		s.Hardware = &HardwareClock{clock: s.Clock}
	}
	s.Authority = newAuthority(t, opts, s.Clock, startTime)
	s.Run()
	t.Cleanup(s.Stop)
	return s
}

// Stop stops the sidecar without closing its session, so the authority keeps its leases and requests.
func (s *Sidecar) Stop() { s.stop() }

// Run starts the sidecar again on the same files after Stop. It resumes its session, unless that was idle.
func (s *Sidecar) Run() {
	level := zap.NewAtomicLevelAt(zap.DebugLevel)
	log := zaptest.NewLogger(s.t, zaptest.Level(level))
	assembled, err := sidecar.NewIn(s.buildEnvironment(), s.buildConfig(), log)
	require.NoError(s.t, err)

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- assembled.Run(ctx) }()
	select {
	case <-assembled.Serving():
	case err := <-ended:
		cancel()
		require.FailNow(s.t, "the sidecar has not started", "%v", err)
	}
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			s.t.Errorf("run the sidecar: %v", err)
		}
		level.SetLevel(zap.FatalLevel) // an unfinished effect ends at its deadline, when the test may be over
	})
	s.Authority.awaitRegistration()
}

func (s *Sidecar) buildConfig() sidecar.Config {
	budget := s.opts.Budget
	cfg := sidecar.DefaultConfig()
	cfg.Node = thisNode
	cfg.DataDir = s.dir
	cfg.Local.Socket = s.Socket
	cfg.Proxy.Listen = cmp.Or(s.opts.ProxyListen, cfg.Proxy.Listen)
	cfg.SettleTimeout = cmp.Or(s.opts.SettleTimeout, time.Second)
	cfg.Cleaning = s.opts.Cleaning
	cfg.Session = sidecar.SessionConfig{
		TTL:            budget.TTL,
		Interval:       budget.Interval,
		UncertainAfter: budget.UncertainAfter,
		KillGrace:      budget.KillGrace,
		Margin:         budget.Margin,
		Grace:          s.opts.Grace,
	}
	// Only the shipped uplink would open the files.
	cfg.Authority = sidecar.AuthorityConfig{Addresses: []string{ReplicaAddress}, CAFile: "unused", CertificateFile: "unused", KeyFile: "unused"}

	cfg.Providers = slices.Clone(s.opts.Providers)
	isTracker := func(p sidecar.ProviderConfig) bool { return p.Name == "tracker" }
	if !slices.ContainsFunc(cfg.Providers, isTracker) {
		cfg.Providers = append(cfg.Providers, sidecar.ProviderConfig{Name: "tracker", URL: "http://127.0.0.1:9"})
	}
	return cfg
}

func (s *Sidecar) buildEnvironment() *environment.Environment {
	return &environment.Environment{
		Clock:         s.Clock,
		EffectClock:   effectClock{s.Clock},
		WatchdogGrace: 24 * time.Hour, // it would kill the process with all its tests
		KeyTimeout:    s.opts.Patience,
		ListenLocal:   s.listenLocal,

		OpenHardwareClock: s.Hardware.open,
		Connect: func(_ context.Context, parts environment.Parts) (environment.Uplink, error) {
			s.Parts = parts
			return &memoryUplink{Authority: s.Authority, parts: parts, ownsScopes: s.opts.OwnsScopes}, nil
		},
	}
}

func (s *Sidecar) listenLocal(path string) (net.Listener, error) {
	l, err := localapi.Listen(path)
	if err != nil || s.opts.WrapLocal == nil {
		return l, err
	}
	return s.opts.WrapLocal(l), nil
}

// OpenCache opens the lease cache of a node of package clienttest, until the test ends.
func OpenCache(t T, dir string, now time.Time) *cache.Cache {
	c, _, err := cache.Open(cache.Config{Dir: dir, Now: now})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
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
