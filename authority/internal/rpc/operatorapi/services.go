package operatorapi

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

// Config is what the operator API serves, and to whom.
type Config struct {
	Certificate tls.Certificate
	Users       *access.Users
	Operator    *operator.Coordinator
	Nodes       *nodes.Coordinator // nodes enrol on this port too
	Doctor      *doctor.Doctor
	SiteName    string // empty: the authority has none
	Sites       *sites.Service
	SiteLink    *transport.Link // nil: other sites are not served
	Tracer      *tracing.Tracer // nil: off
	Log         *zap.Logger

	// Dashboard gets every path outside /v1/ and /openapi.json; without it they get 404. It
	// authenticates its callers itself, and should do so before it reads a body. A body is limited
	// to 1 MiB and 30 seconds. The context of a GET request ends when the server begins to stop.
	Dashboard http.Handler
}

// serviceRegistrations lists the gRPC services of the operator API. A new service needs one line here, and
// its routes below /v1/concurrency/ in proto/http.yaml.
func (c Config) serviceRegistrations() []registration {
	concurrency := replayingConcurrencyService{tracedConcurrencyService{&ConcurrencyService{Coordinator: c.Operator}, c.Tracer}}
	return []registration{
		newRegistration[pb.ConcurrencyServiceServer](concurrency, pb.RegisterConcurrencyServiceServer, pb.RegisterConcurrencyServiceHandlerServer),
		newRegistration[pb.BlockedServiceServer](&BlockedService{Coordinator: c.Operator}, pb.RegisterBlockedServiceServer, pb.RegisterBlockedServiceHandlerServer),
		newRegistration[pb.DeviceServiceServer](&DeviceService{Coordinator: c.Operator}, pb.RegisterDeviceServiceServer, pb.RegisterDeviceServiceHandlerServer),
		newRegistration[pb.ScopeServiceServer](&ScopeService{Coordinator: c.Operator}, pb.RegisterScopeServiceServer, pb.RegisterScopeServiceHandlerServer),
		newRegistration[pb.DoctorServiceServer](&DoctorService{Doctor: c.Doctor}, pb.RegisterDoctorServiceServer, pb.RegisterDoctorServiceHandlerServer),
		newRegistration[pb.AuditServiceServer](&AuditService{Coordinator: c.Operator}, pb.RegisterAuditServiceServer, pb.RegisterAuditServiceHandlerServer),
		newRegistration[pb.RequestServiceServer](&RequestService{Coordinator: c.Operator}, pb.RegisterRequestServiceServer, pb.RegisterRequestServiceHandlerServer),
		newRegistration[pb.SiteServiceServer](replayingSiteService{c.newSiteService()}, pb.RegisterSiteServiceServer, pb.RegisterSiteServiceHandlerServer),
		newRegistration[pb.EnrollmentServiceServer](&EnrollmentService{Coordinator: c.Nodes, Site: c.SiteName}, pb.RegisterEnrollmentServiceServer, nil),
	}
}

func (c Config) newSiteService() *SiteService {
	return &SiteService{Service: c.Sites, Link: c.SiteLink, Coordinator: c.Operator}
}

// registration registers one service for gRPC and for JSON.
type registration func(*grpc.Server, *runtime.ServeMux) error

// newRegistration joins a server with its generated functions. json is nil for a service without
// routes.
func newRegistration[S any](server S, calls func(grpc.ServiceRegistrar, S), json func(context.Context, *runtime.ServeMux, S) error) registration {
	return func(g *grpc.Server, mux *runtime.ServeMux) error {
		calls(g, server)
		if json == nil {
			return nil
		}
		return json(context.Background(), mux, server)
	}
}
