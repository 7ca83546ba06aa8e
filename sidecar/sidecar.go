package sidecar

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"golang.org/x/net/http/httpproxy"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/buildinfo"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/telemetry"
	"github.com/forgeyard/concurrency/shared/tracing/otlp"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/declared"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/joblisten"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/stale"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/credential"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/keeper"
)

// Sidecar is the assembled agent. Use New, then Run.
type Sidecar struct {
	cfg           Config
	log           *zap.Logger
	clock         clock.Clock
	reg           *prometheus.Registry
	traces        *otlp.Provider
	lock          *cache.Lock
	cache         *cache.Cache
	journal       *journal.Journal
	gate          *gate.Gate
	staleWrites   *stale.Counter
	keeper        *keeper.Keeper
	watchdog      *watchdog.Watchdog
	watchdogCheck watchdogCheck
	sockets       sockets
	proxy         *proxy.Proxy
	forward       *forward.Forwarder
	interception  *intercept.Authority // nil: no provider is intercepted
	resetHooks    *resethook.Runner
	former        formerTargets
	once          *once.Attempts
	uplink        *uplink.Uplink // nil until the node has enrolled
	woken         wakeRelay
	signer        uplinkSigner
	serving       chan Ready
	isServing     atomic.Bool           // the keeper and the servers have been started
	space         func(dir string) bool // reports whether the disk has some
}

// New checks the configuration and opens everything that is on disk.
func New(cfg Config, log *zap.Logger) (*Sidecar, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := cfg.CheckIneffective(); err != nil {
		log.Warn(conffile.IneffectiveWarning, zap.Error(err))
	}
	if name := cfg.nodeName(); name != cfg.Node {
		log.Info("the node name is too long, and was shortened", zap.String("node", name), zap.String("configured", cfg.Node))
		cfg.Node = name
	}
	s := &Sidecar{cfg: cfg, log: log, clock: clock.System(), reg: telemetry.NewRegistry(), serving: make(chan Ready, 1), space: hasDiskSpace}
	s.sockets.log, s.sockets.kept = log, map[string]*os.File{}
	s.sockets.forJobs = joblisten.New(s.clock)
	if err := s.buildComponents(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *Sidecar) buildComponents() error {
	if err := os.MkdirAll(s.cfg.DataDir, 0o700); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	var err error
	if s.traces, err = telemetry.StartTraces(s.cfg.Tracing, Software, s.cfg.Node, s.log, s.reg); err != nil {
		return err
	}
	if s.lock, err = cache.Acquire(filepath.Join(s.cfg.DataDir, "lock")); err != nil {
		return err
	}
	if err := s.openCacheAndJournal(); err != nil {
		return err
	}
	s.gate = gate.New(s.clock)
	s.staleWrites = stale.NewCounter()
	if s.former, err = s.loadFormerTargets(); err != nil {
		return err
	}
	if s.resetHooks, err = s.newResetHookRunner(); err != nil {
		return err
	}
	if s.keeper, err = s.newKeeper(); err != nil {
		return err
	}
	budget := s.cfg.sessionBudget()
	if s.watchdog, err = watchdog.New(watchdog.Config{
		Clock: s.clock, Log: s.log, Grace: (budget.Margin + budget.LockDelay) / 2, // the other half is for clock drift
	}); err != nil {
		return err
	}
	to, err := s.cfg.buildProviders()
	if err != nil {
		return err
	}
	if s.proxy, err = s.newProxy(to.http); err != nil {
		return err
	}
	read, err := s.setUpInterception(to.intercepted)
	if err != nil {
		return err
	}
	s.forward, err = forward.New(forward.Config{
		Node: s.cfg.Node, Providers: slices.Concat(to.raw, s.buildPerHoldProviders(to.perHold), read), Gate: s.gate, Journal: s.journal, Confirmer: s.keeper, Clock: s.clock, Log: s.log, Registerer: s.reg,
		Watchdog: s.watchdog, TTL: s.cfg.Session.TTL, Dir: s.cfg.socketDir(), Listen: s.sockets.Listen, Tracer: s.traces.Tracer(),
		MaxPause: s.cfg.maxPause(), CheckTarget: s.former.checkProvider, Named: s.buildNamedProviders(to.http, read), Stale: s.staleWrites,
	})
	return err
}

// buildPerHoldProviders are the HTTP providers for which each hold has a listener.
func (s *Sidecar) buildPerHoldProviders(providers []perHoldProvider) []forward.Provider {
	var out []forward.Provider
	for _, p := range providers {
		out = append(out, forward.Provider{Name: p.Name, Scopes: p.Scopes, Take: s.proxy.ConnHandler(p.Name), Socket: p.socket})
	}
	return out
}

// setUpInterception publishes the interception CA, and returns a provider for each name of the
// intercepted HTTP providers. They serve clients that have no base URL.
func (s *Sidecar) setUpInterception(providers []proxy.Provider) ([]forward.Provider, error) {
	if len(providers) == 0 {
		return nil, nil
	}
	var hosts []string
	for _, p := range providers {
		for _, own := range p.Names() {
			hosts = append(hosts, own.Hostname())
		}
	}
	ca, err := intercept.Open(filepath.Join(s.cfg.DataDir, "interception-ca.pem"), hosts, s.clock)
	if err != nil {
		return nil, err
	}
	if err := ca.Publish(s.cfg.Proxy.CAFile); err != nil {
		return nil, err
	}
	s.interception = ca
	var out []forward.Provider
	for _, p := range providers {
		for _, own := range p.Names() {
			to := newConnectProvider(p, own)
			to.Take = s.proxy.InterceptHandler(p.Name, ca.TLS(own.Hostname()))
			out = append(out, to)
		}
	}
	return out, nil
}

// fetchPause is about the time in which the responses of one transaction are read.
const fetchPause = 3 * time.Millisecond

func (s *Sidecar) newKeeper() (*keeper.Keeper, error) {
	boot, err := clock.BootID()
	if err != nil {
		return nil, err
	}
	cacheLostAt, err := s.cache.LastDamage()
	if err != nil {
		return nil, err
	}
	return keeper.New(keeper.Config{
		Node: s.cfg.Node, BootID: boot, Budget: s.cfg.sessionBudget(), Grace: s.cfg.Session.Grace, CacheLostAt: cacheLostAt, SettleTimeout: s.cfg.SettleTimeout, FetchPause: fetchPause, Cache: s.cache,
		LockFile: s.lock.ID(), Gate: s.gate, Effects: s.journal, Clock: s.clock, Log: s.log, Registerer: s.reg,
		Alive: observe.MayRun, Children: localapi.Children, Kill: localapi.KillCommand, Search: localapi.SearchProcesses, Cleaner: s.resetHooks,
		Health: s.newRenewalMonitor(), Tracer: s.traces.Tracer(),
	}, rand.Text())
}

func (s *Sidecar) newProxy(providers []proxy.Provider) (*proxy.Proxy, error) {
	return proxy.New(proxy.Config{
		Node: s.cfg.Node, Providers: providers, Gate: s.gate, Journal: s.journal, Confirmer: s.keeper, Signer: &s.signer, Clock: s.clock, Log: s.log, Registerer: s.reg,
		Watchdog: s.watchdog, TTL: s.cfg.Session.TTL, CallLimit: s.cfg.Proxy.CallLimit, BodyLimit: s.cfg.Proxy.BodyLimit, SpoolDir: s.cfg.DataDir, Tracer: s.traces.Tracer(),
		MaxPause: s.cfg.maxPause(), CheckTarget: s.former.checkProvider, Stale: s.staleWrites,
		ServeNamed: func(w http.ResponseWriter, r *http.Request) { s.forward.ServeNamed(w, r) }, // that is made later
	})
}

// serve runs until ctx ends, then stops the servers, the keeper and the files, in that order.
func (s *Sidecar) serve(ctx context.Context) error {
	defer s.close()
	s.log.Info("starting", zap.String("software", buildinfo.Software(Software)))
	up, cred, err := s.newUplink(ctx)
	if err != nil {
		return err
	}
	s.uplink = up
	s.signer.up.Store(up)
	if s.once, err = s.newAttemptTracker(up); err != nil {
		return err
	}
	s.sockets.isStopping = func() bool { return ctx.Err() != nil }
	s.sockets.awaitReady = sync.OnceFunc(func() { s.awaitHoldsConfirmed(ctx) })
	s.sockets.inheritListeners(s.hotRestartSocketPath())
	l, err := s.openListeners()
	if err != nil {
		return err
	}
	leaders, err := s.openLeaderServers()
	if err != nil {
		return err
	}
	s.reopenHoldListeners()
	// The keeper and its uplink outlive the servers: holds that end with those are still released.
	inner, stopInner := context.WithCancel(context.WithoutCancel(ctx))
	defer stopInner()
	var core, servers errgroup.Group
	core.Go(func() error { return s.keeper.Run(inner, up) })
	core.Go(func() error { return up.Run(inner) })
	core.Go(func() error { return s.once.Run(inner) })
	core.Go(func() error { s.watchClockSteps(inner); return nil })
	core.Go(func() error { s.watchdog.Run(inner); return nil })
	core.Go(func() error { s.staleWrites.Run(inner, s.clock, up); return nil })
	core.Go(func() error { return cred.Run(inner, up, up.Reregister) })
	outer, stopOuter := context.WithCancel(ctx)
	defer stopOuter()
	startServer := func(serve func(context.Context) error) {
		servers.Go(func() error {
			defer stopOuter() // one server that fails stops the others
			return serve(outer)
		})
	}
	startServer(func(ctx context.Context) error { return s.proxy.Serve(ctx, l.proxy) })
	startServer(s.forward.Serve)
	for _, server := range leaders {
		startServer(server.Serve)
	}
	startServer(func(ctx context.Context) error { return s.resetHooks.Watch(ctx, up, s.keeper) })
	startServer(func(ctx context.Context) error { return s.newLocalAPI(up, cred).Serve(ctx, l.local) })
	if l.ops != nil {
		startServer(func(ctx context.Context) error { return s.serveOps(ctx, l.ops) })
	}
	writeLater, err := s.writeReadyFile(l, atomicfile.WriteUnsynced)
	if err != nil {
		stopOuter()
		return errors.Join(err, servers.Wait())
	}
	if writeLater != nil {
		core.Go(func() error { writeLater(inner); return nil })
	}
	s.isServing.Store(true)
	s.log.Info("sidecar serves", zap.String("node", s.cfg.Node), zap.String("socket", s.cfg.Socket()), zap.Stringer("proxy", l.proxy.Addr()))
	<-outer.Done()
	if s.cfg.ReleaseOnStop {
		s.releaseAll(inner)
	}
	err = servers.Wait()
	s.passSocketsToNextProcess()
	s.reportLastStaleWrites(inner)
	s.closeSession(inner)
	stopInner()
	return errors.Join(err, core.Wait())
}

// watchClockSteps wakes the keeper when the wall clock was set or the machine woke
// up. Without it the keeper compares the clocks at each of its timers.
func (s *Sidecar) watchClockSteps(ctx context.Context) {
	if err := clock.WatchSteps(ctx, s.keeper.CompareClocks); err != nil {
		s.log.Warn("steps of the wall clock are noticed only at the next timer", zap.String("node", s.cfg.Node), zap.Error(err))
	}
}

// closeTimeout bounds the closing of the session. If that fails, the session expires by itself.
const closeTimeout = 2 * time.Second

func (s *Sidecar) closeSession(ctx context.Context) {
	if s.once.Busy() { // what runs would be unknown with the session; the next process resumes it
		return
	}
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if err := s.keeper.Close(ctx); err != nil {
		s.log.Warn("stop", zap.Error(err))
	}
}

func (s *Sidecar) newEnrolment() uplink.Enrolment {
	a := s.cfg.Authority
	e := uplink.Enrolment{
		Node: s.cfg.Node, CAFile: a.CAFile, RootsFile: credential.RootsPath(s.cfg.DataDir),
		OperatorAddresses: uplink.ListOperatorAddresses(a.PeopleAddress, a.Addresses),
		TokenFile:         a.JoinTokenFile, OneJob: s.cfg.Job.Enabled, Site: a.Site, Clock: s.clock, Log: s.log,
	}
	if s.cfg.Job.Enabled { // nobody starts it again
		e.Patience = s.cfg.Job.StartTimeout
	}
	return e
}

func (s *Sidecar) newUplink(ctx context.Context) (*uplink.Uplink, *credential.Credential, error) {
	a := s.cfg.Authority
	cred, err := credential.Open(ctx, credential.Config{
		Node: s.cfg.Node, Dir: s.cfg.DataDir, CAFile: a.CAFile, CertificateFile: a.CertificateFile, KeyFile: a.KeyFile,
		Clock: s.clock, Log: s.log, Metrics: s.reg,
	}, s.newEnrolment())
	if err != nil {
		return nil, nil, err
	}
	options := tunnelOptions(s.cfg.Session, s.log)
	options.Dialer = &httptunnel.Fallback{Environment: httpproxy.FromEnvironment(), Dial: new(net.Dialer).DialContext, Clock: s.clock}
	return uplink.New(uplink.Config{
		Addresses: shuffledCopy(a.Addresses), Credential: cred, Node: s.cfg.Node, Software: buildinfo.Software(Software), OneJob: s.cfg.Job.Enabled,
		Registrar: s.keeper, Inspector: inspector{s}, Woken: s.woken.runCallback, Clock: s.clock, Log: s.log, Tunnel: options,
		MaxPause: min(s.cfg.Session.Interval, 3*time.Second), HeartbeatTimeout: replicaTimeout(s.cfg.Session), Site: a.Site, WrongSite: s.newWrongSiteCounter(),
		ResetHooks: s.declareResetHooks(),
	}), cred, nil
}

func (s *Sidecar) newLocalAPI(up *uplink.Uplink, cred *credential.Credential) *localapi.Server {
	var providers []string
	for _, p := range s.cfg.Providers {
		providers = append(providers, p.Name)
	}
	server := localapi.New(localapi.Config{
		Node: s.cfg.Node, Software: buildinfo.Software(Software), Keeper: s.keeper, Effects: journalAdapter{s.journal}, Declared: s.newDeclaredEffects(), Keys: s.once, BaseURLs: s.proxy.BaseURLs, Addresses: s.forward.Addresses, Hosts: s.forward.Hosts,
		CheckOwner: up.CheckOwner, Tenants: cred.Tenants, Proxy: s.proxy.Address, Uplink: up.Address, Site: up.Site, Warning: s.formatWarnings, Authority: up, Clock: s.clock, Log: s.log, Tracer: s.traces.Tracer(),
		Explain: up.Explain, ListenForJob: s.listenForJob,
		CountAdmitted: s.gate.CountAdmitted, Term: s.gate.Term, AwaitVerdict: s.gate.AwaitVerdict,
		Providers: providers, MaxPause: s.cfg.maxPause(),
	})
	s.woken.setCallback(func() {
		server.Wake()
		s.resetHooks.Wake()
	})
	return server
}

func (s *Sidecar) newAttemptTracker(up *uplink.Uplink) (*once.Attempts, error) {
	boot, err := clock.BootID()
	if err != nil {
		return nil, err
	}
	return once.New(once.Config{Node: s.cfg.Node, BootID: boot, Lock: s.lock.ID(), Authority: up, Cache: s.cache, Clock: s.clock, Log: s.log})
}

func (s *Sidecar) newDeclaredEffects() *declared.Effects {
	return declared.New(declared.Config{
		Gate: s.gate, Stale: s.staleWrites, Journal: s.journal, Clock: s.clock, Log: s.log, Registerer: s.reg,
		Intents: egress.Intents{Node: s.cfg.Node, Journal: s.journal, Confirmer: s.keeper, Log: s.log, Tracer: s.traces.Tracer(), TTL: s.cfg.Session.TTL},
	})
}

// close closes what is on disk; it tolerates what was never opened.
func (s *Sidecar) close() {
	if s.journal != nil {
		if err := s.journal.Close(); err != nil {
			s.log.Warn("close journal", zap.Error(err))
		}
	}
	if s.cache != nil {
		if err := s.cache.Close(); err != nil {
			s.log.Warn("close cache", zap.Error(err))
		}
	}
	if s.lock != nil {
		s.lock.Close()
	}
	s.traces.Stop()
}
