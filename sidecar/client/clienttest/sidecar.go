package clienttest

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/declared"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/joblisten"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/stepstop"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/storedrelease"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file assembles what a Go client can reach of a sidecar. The shipped assembly waits for sockets and timers
// of the kernel, and virtual time would stand still meanwhile.

// settleTimeout is the default of a real sidecar.
const settleTimeout = 30 * time.Second

// parts are the components of the sidecar of a Node.
type parts struct {
	name       string
	log        *zap.Logger
	journal    *journal.Journal
	gate       *gate.Gate
	kept       *localapi.StoredReleases
	deliveries *egress.Deliveries
	keeper     *keeper.Keeper
	attempts   *once.Attempts
	proxy      *proxy.Proxy
}

func (n *Node) startSidecar(name string, c *Cluster) {
	p := n.openParts(name, c)
	api := n.newLocalAPI(p, c.cfg)
	peer := nodetest.Peer{Node: name, Tenants: c.cfg.Tenants, Nudged: p.keeper.Nudged, Woken: api.Wake, KeyEnded: p.attempts.WakeWaiters}

	runUntilCleanup(n.t, func(ctx context.Context) error { return p.keeper.Run(ctx, n.link) })
	runUntilCleanup(n.t, func(ctx context.Context) error {
		n.link.Run(ctx, p.keeper, peer)
		return nil
	})
	runUntilCleanup(n.t, p.attempts.Run)
	runUntilCleanup(n.t, func(ctx context.Context) error { return p.proxy.Serve(ctx, n.web) })
	runUntilCleanup(n.t, func(ctx context.Context) error { return api.Serve(ctx, n.local) })
	n.t.Cleanup(n.Thaw)
	synctest.Wait()
}

// openParts opens files, which are closed with the test.
func (n *Node) openParts(name string, c *Cluster) *parts {
	t := n.t
	dir := t.TempDir()
	budget := lease.DefaultBudget()
	log := zaptest.NewLogger(t, zaptest.Level(zap.WarnLevel)).Named(name)
	p := &parts{name: name, log: log, gate: gate.New(n.machine)}
	boot, err := clock.BootID()
	require.NoError(t, err)

	stored := sidecartest.OpenCache(t, dir, n.machine.Now())
	p.journal, err = journal.Open(journal.Config{Path: filepath.Join(dir, "journal.db"), Clock: n.machine, Log: log})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.journal.Close()) })

	failures := undelivered.InMemory()
	p.deliveries = &egress.Deliveries{Gate: p.gate, Clock: n.machine, Log: log, Failures: failures, Timeout: settleTimeout}
	p.kept = &localapi.StoredReleases{Folder: storedrelease.In(dir), Effects: p.journal, Failures: failures, Gate: p.gate, Clock: n.machine, Log: log}
	p.keeper, err = keeper.New(keeper.Config{
		Node:           name,
		BootID:         boot,
		Budget:         budget,
		Grace:          c.cfg.Grace,
		SettleTimeout:  settleTimeout,
		Cache:          stored,
		LockFile:       lease.LockFile{Device: 1, Inode: 1},
		Gate:           p.gate,
		Effects:        p.journal,
		Clock:          n.machine,
		Log:            log,
		Registerer:     prometheus.NewRegistry(),
		StoredReleases: p.kept.Restore,
		Alive:          observe.MayRun,
		Children:       localapi.Children,
		Kill:           localapi.KillCommand,
		Search:         localapi.SearchProcesses,
	}, rand.Text())
	require.NoError(t, err)
	p.attempts, err = once.New(once.Config{Node: name, BootID: boot, Authority: n.link, Cache: stored, Clock: n.machine, Log: log})
	require.NoError(t, err)
	p.proxy, err = proxy.New(proxy.Config{
		Node:       name,
		Providers:  c.providers.list,
		Dial:       c.providers.dial,
		Deliveries: p.deliveries,
		Gate:       p.gate,
		Journal:    p.journal,
		Confirmer:  p.keeper,
		Clock:      n.machine,
		Log:        log,
		Registerer: prometheus.NewRegistry(),
		TTL:        budget.TTL,
	})
	require.NoError(t, err)
	return p
}

func (n *Node) newLocalAPI(p *parts, cfg Config) *localapi.Server {
	effects := declared.New(declared.Config{
		Gate:       p.gate,
		Journal:    p.journal,
		Clock:      n.machine,
		Log:        p.log,
		Registerer: prometheus.NewRegistry(),
		Intents:    egress.Intents{Node: p.name, Journal: p.journal, Confirmer: p.keeper, Log: p.log, TTL: lease.DefaultBudget().TTL},
	})
	return localapi.New(localapi.Config{
		Node:           p.name,
		Software:       "test",
		MaxPause:       cfg.Grace,
		Keeper:         p.keeper,
		Effects:        journalEffects{p.journal},
		Declared:       effects,
		Keys:           p.attempts,
		StoredReleases: p.kept,
		Deliveries:     p.deliveries,
		BaseURLs:       p.proxy.BaseURLs,
		Proxy:          p.proxy.Address,
		Authority:      n.link,
		CheckOwner:     n.link.CheckOwner,
		Explain:        n.link.Explain,
		ListDevices:    n.link.ListDevices,
		Site:           n.link.Site,
		Uplink:         func() string { return sidecartest.ReplicaAddress },
		Tenants:        func() []string { return cfg.Tenants },
		Clock:          n.machine,
		Log:            p.log,
		CountAdmitted:  p.gate.CountAdmitted,
		Term:           p.gate.Term,
		AwaitVerdict:   p.gate.AwaitVerdict,
		ListJobHolds:   p.gate.ListJobHolds,
		Steps:          stepstop.NewStopper(n.machine),

		// A Node has no raw connections, confined jobs or ports, and it never stops.
		Addresses:    func(ownership.Key) map[string]string { return nil },
		Hosts:        func(ownership.Key) []string { return nil },
		ListenForJob: func(ownership.Key, joblisten.Offer) error { return errors.ErrUnsupported },
		SetJobError:  func(string, boottime.Instant) {},
		ServeJob:     func(*jobnet.Stream, uint32, jobnet.ConnectRequest) {},
		PreparePorts: func(context.Context, ownership.Term, int) string { return "" },
		TokenWarning: func([]ownership.Key) string { return "" },
		IsStopping:   func() bool { return false },
		// Only the command shows these.
		Providers: func() []string { return nil },
		Warning:   func() string { return "" },
	})
}

// journalEffects adapts the journal to localapi.Effects.
type journalEffects struct{ *journal.Journal }

// Effects implements localapi.Effects.
func (j journalEffects) Effects(scope, state string, limit int) []effect.Effect {
	return j.List(journal.Filter{Scope: scope, State: effect.State(state), Limit: limit})
}

// Reconcile implements localapi.Effects.
func (j journalEffects) Reconcile(r lease.Resolution) {
	j.Journal.Reconcile(r.Effect, r.Outcome, r.Seen)
}
