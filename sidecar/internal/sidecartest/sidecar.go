package sidecartest

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Options change a Sidecar.
type Options struct {
	Budget lease.Budget // zero: Quick
	// BaseURLs answers for the proxy; nil: one provider named tracker.
	BaseURLs  func(ownership.Key) map[string]string
	Providers []forward.Provider // that raw connections go to
	Cleaner   keeper.Cleaner     // nil: no scope has a reset hook
	Patience  time.Duration      // of callers with an idempotency key; 0: as package once has it
}

// Quick is the shortest budget that the rules allow.
func Quick() lease.Budget {
	return lease.Budget{
		TTL: 2 * time.Second, Interval: 100 * time.Millisecond, UncertainAfter: 600 * time.Millisecond,
		KillGrace: 400 * time.Millisecond, Margin: 600 * time.Millisecond, LockDelay: 300 * time.Millisecond,
	}
}

// Lasting is a budget that no test outlives: what ends has not waited for it.
func Lasting() lease.Budget {
	b := lease.DefaultBudget()
	b.TTL, b.UncertainAfter, b.LockDelay = 10*time.Minute, 5*time.Minute, 3*time.Minute
	return b
}

// T is what a Sidecar needs of a test. An example brings its own.
type T interface {
	zaptest.TestingT
	Helper()
	Cleanup(func())
}

// Sidecar is a running one.
type Sidecar struct {
	*Parts
	Socket    string
	Authority *Authority
	Wake      func() // the authority's hint that scopes are blocked

	t    T
	opts Options
	dir  string
	once sync.Once
	stop func()

	resumes bool // the next start
}

// Start serves until the test ends.
func Start(t T, opts Options) *Sidecar {
	t.Helper()
	if opts.Budget == (lease.Budget{}) {
		opts.Budget = Lasting()
	}
	if opts.BaseURLs == nil {
		opts.BaseURLs = func(k ownership.Key) map[string]string {
			return map[string]string{"tracker": "http://127.0.0.1:9/h/" + k.Secret() + "/tracker/"}
		}
	}
	dir, err := os.MkdirTemp("", "fy-local-") // a socket's path must be short
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &Sidecar{t: t, opts: opts, dir: dir, Socket: filepath.Join(dir, "s"), Authority: NewAuthority(opts.Budget.TTL)}
	s.Run()
	t.Cleanup(s.Stop)
	return s
}

// Stop ends it like a process that exits; what it held stays at the authority.
func (s *Sidecar) Stop() { s.once.Do(s.stop) }

// Run starts it again on the same files after Stop. It resumes its session.
func (s *Sidecar) Run() {
	t := s.t
	ctx, cancel := context.WithCancel(context.Background())
	log, system := zaptest.NewLogger(t), clock.System()
	s.Parts = Open(t, Machine{
		Node: "node-a", Dir: s.dir, Clock: system, Log: log, Authority: s.Authority,
		Budget: s.opts.Budget, SettleTimeout: time.Second, Cleaner: s.opts.Cleaner, Patience: s.opts.Patience,
	})
	k := s.Keeper
	s.Authority.mu.Lock()
	s.Authority.nudge = k.Nudged
	s.Authority.mu.Unlock()
	raw, err := forward.New(forward.Config{
		Node: "node-a", Providers: s.opts.Providers, Gate: s.Gate, Journal: s.Journal, Confirmer: k, Clock: system, Log: log,
		Registerer: prometheus.NewRegistry(), TTL: s.opts.Budget.TTL, Dir: filepath.Join(s.dir, "holds"),
	})
	require.NoError(t, err)
	l, err := localapi.Listen(s.Socket)
	require.NoError(t, err)
	door := s.Door(s.opts.BaseURLs, raw.Addresses)
	s.Wake = door.Wake
	var running sync.WaitGroup
	running.Go(func() { _ = k.Run(ctx, s.Authority) }) // it ends with ctx
	require.NoError(t, k.Registered(ctx, node.Registered{Session: session, Resumed: s.resumes, LockDelay: s.opts.Budget.LockDelay, SentAt: system.Boot()}))
	running.Go(func() {
		if err := door.Serve(ctx, l); err != nil && ctx.Err() == nil {
			t.Errorf("serve: %v", err)
		}
	})
	running.Go(func() { _ = raw.Serve(ctx) })      // it ends with ctx
	running.Go(func() { _ = s.Attempts.Run(ctx) }) // it ends with ctx
	s.once, s.resumes = sync.Once{}, true
	s.stop = func() {
		cancel()
		running.Wait()
		s.Close()
	}
}

// session is the one that every start resumes.
const session = "01JF8Z6M00000000000SESSION"

// Age makes a stopped sidecar's session unconfirmed for longer than any budget.
func (s *Sidecar) Age() {
	c, _, err := cache.Open(cache.Config{Dir: s.dir})
	require.NoError(s.t, err)
	left, err := c.Load()
	former := left.Session
	require.NoError(s.t, err)
	require.NotZero(s.t, former, "nothing was stored of the session")
	former.ConfirmedAt = clock.System().Boot().Add(-2 * s.opts.Budget.TTL)
	require.NoError(s.t, c.Apply(former))
	require.NoError(s.t, c.Close())
}
