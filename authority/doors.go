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

// doors are the servers for sidecars and for people.
type doors struct {
	nodes  *nodeapi.Server
	people *operatorapi.Server
	health *healthwriter.Writer // stores what comes through the nodes' door with heartbeats
	doctor *doctor.Doctor       // its reports are served by the people's door and on the ops port
}

func (a *Authority) newDoors(core *coordinator.Core, site site, checks *doctor.Doctor, connected *connections.Registry, authorityID string) (doors, error) {
	cert, err := identity.LoadPair(a.cfg.TLS.Certificate, a.cfg.TLS.Key)
	if err != nil {
		return doors{}, err
	}
	pool, err := identity.LoadPool(a.cfg.TLS.CA)
	if err != nil {
		return doors{}, err
	}
	if err := showExpiry(a.cfg.TLS, a.clock, a.registry, a.log); err != nil {
		return doors{}, err
	}
	health := healthwriter.New(core.Config().Store, a.clock, a.log.Named("node-health"), a.registry)
	sessions := &nodeapi.Sessions{
		Coordinator: nodes.New(core), Connections: connected, AuthorityID: authorityID, LockDelay: a.cfg.Timing.LockDelay, Clock: a.clock, Log: a.log.Named("sessions"),
		Site: a.cfg.Site.Name, Health: health.Note, Tracer: a.traces.Tracer(),
	}
	uses := operator.New(core)
	pages, err := a.newDashboard(core, uses, checks, site)
	if err != nil {
		return doors{}, err
	}
	forPeople, err := operatorapi.NewServer(operatorapi.Config{
		Certificate: cert, Users: a.people, Operator: uses, Dashboard: pages, Nodes: sessions.Coordinator, Doctor: checks, Tracer: a.traces.Tracer(), Log: a.log,
		SiteName: a.cfg.Site.Name, Sites: site.service, SiteLink: site.link,
	})
	if err != nil {
		return doors{}, err
	}
	forPeople.EnableTracing(a.traces.Tracer())
	if err := a.sign(sessions, forPeople); err != nil {
		return doors{}, err
	}
	return doors{doctor: checks, health: health, people: forPeople, nodes: nodeapi.NewServer(
		identity.ServerTLS(cert, pool, true), a.cfg.TLS.TrustDomain, tunnel.Options{Logger: a.log}, sessions, a.registry, a.log.Named("nodes"))}, nil
}

// serveOps serves health and metrics from the first moment on.
func serveOps(l net.Listener, routes http.Handler) *http.Server {
	s := &http.Server{Handler: routes, ReadHeaderTimeout: 5 * time.Second}
	go s.Serve(l)
	return s
}

// state is what the ops port looks at.
type state struct {
	serving atomic.Bool
	engine  atomic.Pointer[engine.Engine]
	doctor  atomic.Pointer[doctor.Doctor]
}

var errNotServing = errors.New("starting or stopping")

func (a *Authority) ready() error {
	e := a.state.engine.Load()
	if e == nil || !a.state.serving.Load() {
		return errNotServing
	}
	switch h := e.History(); {
	case errors.Is(h.Failure, store.ErrFull):
		return store.ErrFull
	case h.Silent > a.cfg.Timing.Interval:
		return fmt.Errorf("the store has not answered for %s", h.Silent.Round(time.Millisecond))
	}
	return nil
}
