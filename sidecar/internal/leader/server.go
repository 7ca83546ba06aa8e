package leader

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/drain"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/required"
)

// Limits of what comes in.
const (
	headerTimeout = 10 * time.Second
	idleTimeout   = 2 * time.Minute
	stopGrace     = time.Second // for running requests, then for releases; a watch never ends by itself
	maxStreams    = 1 << 20     // of one connection: a controller has a watch for each kind
)

type Config struct {
	Settings
	Provider      string // the API server, as the Proxy knows it
	CAFile        string // private; keeps the CA of Listen over restarts
	StateFile     string // private; keeps the election over restarts
	ClusterCAFile string // the ca_file of the provider; empty: none
	Keeper        Keeper
	Gate          *gate.Gate
	Proxy         *proxy.Proxy
	Forwarder     *forward.Forwarder
	Interception  *intercept.Authority // nil if no provider is intercepted
	Listen        func(network, address string) (net.Listener, error)
	Entrance      *drain.Entrance // lets a stop wait for the controller
	Clock         clock.Clock
	Log           *zap.Logger
}

// Server serves the controllers of one Lease. Use Open, then Serve.
type Server struct {
	cfg         Config
	election    *election
	files       *clientFiles
	standby     route.Table
	api         net.Listener
	providers   net.Listener // nil without proxy_listen
	intercepted *egress.QueueListener
	serving     context.Context // ends when Serve begins to stop
}

// Open listens, and then writes the files for the controller. The settings must be valid.
func Open(cfg Config) (*Server, error) {
	required.Fields(cfg, "Interception")
	s := &Server{cfg: cfg, intercepted: egress.NewQueueListener()}
	var err error
	if s.election, err = newElection(cfg); err != nil {
		return nil, err
	}
	if s.standby, err = compileStandbyRoutes(slices.Concat(cfg.Standby, listCandidateRoutes(cfg.Lease))); err != nil {
		return nil, fmt.Errorf("leader.standby: %w", err)
	}
	host, _, _ := net.SplitHostPort(cfg.Settings.Listen) // it is valid
	ca, err := intercept.Open(cfg.CAFile, []string{host}, cfg.Clock)
	if err != nil {
		return nil, err
	}
	plain, err := cfg.Listen("tcp", cfg.Settings.Listen)
	if err != nil {
		return nil, fmt.Errorf("leader.listen: %w", err)
	}
	cfg.Entrance.ExemptFromPause(plain.Addr()) // a leader that cannot renew for ten seconds gives up
	s.api = tls.NewListener(plain, ca.TLS(host))
	if cfg.ProxyListen != "" {
		if s.providers, err = cfg.Listen("tcp", cfg.ProxyListen); err != nil {
			return nil, errors.Join(fmt.Errorf("leader.proxy_listen: %w", err), plain.Close())
		}
	}
	s.files = &clientFiles{settings: cfg.Settings, address: plain.Addr().String(), ownCA: ca.Certificate(), clusterCAFile: cfg.ClusterCAFile, log: cfg.Log}
	if err := s.files.writeWithClusterCA(readCertificates(cfg.ClusterCAFile)); err != nil {
		if s.providers != nil {
			s.providers.Close()
		}
		return nil, errors.Join(fmt.Errorf("leader.dir %q: %w", cfg.Dir, err), plain.Close())
	}
	return s, nil
}

func newElection(cfg Config) (*election, error) {
	held, err := scope.Parse(cfg.Scope)
	if err != nil {
		return nil, fmt.Errorf("leader.scope: %w", err)
	}
	e := &election{scope: held, lease: cfg.Lease, keeper: cfg.Keeper, gate: cfg.Gate, clock: cfg.Clock, log: cfg.Log, former: map[process]*loss{}}
	e.stateFile = cfg.StateFile
	e.isStopping = cfg.Entrance.IsStopping
	if e.bootID, err = clock.BootID(); err != nil {
		return nil, err
	}
	e.releaseCtx, e.stopReleases = context.WithCancel(context.Background())
	for key, h := range cfg.Gate.View().Holds {
		if h.Term.Scope == held {
			e.restored = append(e.restored, key)
		}
	}
	return e, nil
}

// Serve handles requests until ctx ends.
func (s *Server) Serve(ctx context.Context) error {
	s.election.resumeReleases(ctx)
	s.election.restoreState(ctx)
	stopChecks := clock.Repeat(s.cfg.Clock, checkInterval, s.election.checkLeader)
	if s.cfg.ClusterCAFile != "" {
		stopRefresh := clock.Repeat(s.cfg.Clock, clusterCAInterval, s.files.followClusterCA)
		defer stopRefresh()
	}
	servers, ctx := errgroup.WithContext(ctx)
	s.serving = ctx
	servers.Go(func() error { return s.serveListener(ctx, s.api, http.HandlerFunc(s.handleAPIRequest)) })
	if s.providers != nil {
		providers := s.cfg.Entrance.WrapHandler(http.HandlerFunc(s.handleProviderRequest))
		intercepted := s.cfg.Entrance.WrapHandler(http.HandlerFunc(s.handleInterceptedRequest))
		servers.Go(func() error { return s.serveListener(ctx, s.providers, providers) })
		servers.Go(func() error { return s.serveListener(ctx, s.intercepted, intercepted) })
	}
	err := servers.Wait()
	stopChecks()
	grace, cancel := context.WithTimeout(context.Background(), stopGrace)
	defer cancel()
	s.election.stop(grace)
	return err
}

func (s *Server) serveListener(ctx context.Context, l net.Listener, handler http.Handler) error {
	protocols := &http.Protocols{}
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	srv := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		ConnContext:       s.withCaller,
		Protocols:         protocols,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: maxStreams},
		ErrorLog:          zap.NewStdLog(s.cfg.Log.Named("leader")),
	}
	failed := make(chan error, 1)
	go func() { failed <- srv.Serve(l) }()
	defer srv.Close()
	select {
	case err := <-failed:
		return fmt.Errorf("serve controllers of %s: %w", s.cfg.Lease, err)
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.Background(), stopGrace)
	defer cancel()
	_ = srv.Shutdown(grace) // Close ends the rest
	<-failed
	return nil
}

type callerKey struct{}

// withCaller is the http.Server's ConnContext.
func (s *Server) withCaller(ctx context.Context, conn net.Conn) context.Context {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	found := &caller{}
	if c, ok := conn.(interceptedConn); ok {
		found.conn = c.TCPConn
		found.intercepted = c.provider
		found.openedUnder = c.openedUnder
	} else {
		found.conn, found.openedUnder = conn.(*net.TCPConn), s.election.findLeader()
	}
	ctx = proxy.WithCallerSocket(ctx, found.conn)
	return context.WithValue(ctx, callerKey{}, found)
}

func callerOf(r *http.Request) *caller { return r.Context().Value(callerKey{}).(*caller) }
