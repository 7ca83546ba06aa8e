package rpc

import (
	"context"
	"crypto/tls"
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/doctor"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/tracing"
)

// PeopleConfig is what the people's port serves, and to whom.
type PeopleConfig struct {
	Certificate tls.Certificate
	Known       *access.People
	People      *operator.Coordinator
	Nodes       *nodes.Coordinator // nodes enrol on this port too
	Doctor      *doctor.Doctor
	SiteName    string // empty: the authority has none
	Sites       *sites.Service
	SiteLink    *transport.Link // nil: other sites are not answered
	Tracer      *tracing.Tracer // nil: off
	Log         *zap.Logger

	// Dashboard gets every path outside /v1/ and /openapi.json; without it they answer 404. It
	// authenticates its callers itself, and should do so before it reads a body. A body is limited
	// to 1 MiB and 30 seconds. The context of a GET request ends when the server begins to stop.
	Dashboard http.Handler
}

// services lists the gRPC services of the people's port. A new service needs one line here, and
// its routes below /v1/concurrency/ in proto/http.yaml.
func (c PeopleConfig) services() []service {
	return []service{
		offer[pb.ConcurrencyServiceServer](tracedPeople{&People{Coordinator: c.People}, c.Tracer}, pb.RegisterConcurrencyServiceServer, pb.RegisterConcurrencyServiceHandlerServer),
		offer[pb.BlockedServiceServer](&Blocked{Coordinator: c.People}, pb.RegisterBlockedServiceServer, pb.RegisterBlockedServiceHandlerServer),
		offer[pb.DoctorServiceServer](&Checks{Doctor: c.Doctor}, pb.RegisterDoctorServiceServer, pb.RegisterDoctorServiceHandlerServer),
		offer[pb.AuditServiceServer](&Audit{Coordinator: c.People}, pb.RegisterAuditServiceServer, pb.RegisterAuditServiceHandlerServer),
		offer[pb.RequestServiceServer](&Requests{Coordinator: c.People}, pb.RegisterRequestServiceServer, pb.RegisterRequestServiceHandlerServer),
		offer[pb.SiteServiceServer](c.sites(), pb.RegisterSiteServiceServer, pb.RegisterSiteServiceHandlerServer),
		offer[pb.EnrollmentServiceServer](&Enrolment{Coordinator: c.Nodes, Site: c.SiteName}, pb.RegisterEnrollmentServiceServer, nil),
	}
}

func (c PeopleConfig) sites() *Sites {
	return &Sites{Service: c.Sites, Link: c.SiteLink, Coordinator: c.People}
}

// service registers one service for gRPC and for JSON.
type service func(*grpc.Server, *runtime.ServeMux) error

// offer joins a server with its generated functions. json is nil for a service without routes.
func offer[S any](server S, calls func(grpc.ServiceRegistrar, S), json func(context.Context, *runtime.ServeMux, S) error) service {
	return func(g *grpc.Server, mux *runtime.ServeMux) error {
		calls(g, server)
		if json == nil {
			return nil
		}
		return json(context.Background(), mux, server)
	}
}
