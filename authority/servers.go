package authority

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/doctor"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/authority/internal/fleet/healthwriter"
	"github.com/forgeyard/concurrency/authority/internal/rpc/nodeapi"
	"github.com/forgeyard/concurrency/authority/internal/rpc/operatorapi"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/identity"
	"github.com/forgeyard/concurrency/shared/tunnel"
)

// servers are those for sidecars and for operators.
type servers struct {
	nodes     *nodeapi.Server
	operators *operatorapi.Server
	health    *healthwriter.Writer // stores the health reports that come with heartbeats
	doctor    *doctor.Doctor       // its reports are served by the operator API and on the ops port
}

func (a *Authority) newServers(core *coordinator.Core, site site, checks *doctor.Doctor, connected *connections.Registry, authorityID string) (servers, error) {
	cert, err := identity.LoadPair(a.cfg.TLS.Certificate, a.cfg.TLS.Key)
	if err != nil {
		return servers{}, err
	}
	pool, err := identity.LoadPool(a.cfg.TLS.CA)
	if err != nil {
		return servers{}, err
	}
	if err := monitorCertExpiry(a.cfg.TLS, a.clock, a.registry, a.log); err != nil {
		return servers{}, err
	}
	health := healthwriter.New(core.Config().Store, a.clock, a.log.Named("node-health"), a.registry)
	operatorCoordinator := operator.New(core)
	sessions := &nodeapi.Sessions{
		Coordinator: nodes.New(core), Connections: connected, AuthorityID: authorityID, LockDelay: a.cfg.Timing.LockDelay, Clock: a.clock, Log: a.log.Named("sessions"),
		Site: a.cfg.Site.Name, Health: health.Note, Operator: operatorCoordinator, Tracer: a.traces.Tracer(),
	}
	pages, err := a.newDashboard(core, operatorCoordinator, checks, site)
	if err != nil {
		return servers{}, err
	}
	operatorServer, err := operatorapi.NewServer(operatorapi.Config{
		Certificate: cert, Users: a.users, Operator: operatorCoordinator, Dashboard: pages, Nodes: sessions.Coordinator, Doctor: checks, Tracer: a.traces.Tracer(), Log: a.log,
		SiteName: a.cfg.Site.Name, Sites: site.service, SiteLink: site.link,
	})
	if err != nil {
		return servers{}, err
	}
	operatorServer.EnableTracing(a.traces.Tracer())
	if err := a.enableTokenSigning(sessions, operatorServer); err != nil {
		return servers{}, err
	}
	return servers{doctor: checks, health: health, operators: operatorServer, nodes: nodeapi.NewServer(
		identity.ServerTLS(cert, pool, true), a.cfg.TLS.TrustDomain, tunnel.Options{Logger: a.log}, sessions, a.registry, a.log.Named("nodes"))}, nil
}

// serveOps serves health and metrics from the first moment on.
func serveOps(l net.Listener, routes http.Handler) *http.Server {
	s := &http.Server{Handler: routes, ReadHeaderTimeout: 5 * time.Second}
	go s.Serve(l)
	return s
}

// opsState is what the ops port reports on.
type opsState struct {
	serving atomic.Bool
	engine  atomic.Pointer[engine.Engine]
	doctor  atomic.Pointer[doctor.Doctor]
}

var errNotServing = errors.New("starting or stopping")

func (a *Authority) checkReady() error {
	e := a.state.engine.Load()
	if e == nil || !a.state.serving.Load() {
		return errNotServing
	}
	switch h := e.History(); {
	case errors.Is(h.Failure, store.ErrFull):
		return store.ErrFull
	case h.Silent > a.cfg.Timing.Interval:
		return fmt.Errorf("the store has not responded for %s", h.Silent.Round(time.Millisecond))
	}
	return nil
}
