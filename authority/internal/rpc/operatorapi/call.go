package operatorapi

import (
	"context"
	"errors"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// serveCall is the interceptor of every call, in gRPC and in JSON. It requires a user, replays a stored response,
// and translates the error.
func (c Config) serveCall(ctx context.Context, req any, info *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (any, error) {
	needsUser := info.FullMethod != pb.EnrollmentService_Enroll_FullMethodName // its join token is the proof
	if _, err := access.OperatorOf(ctx); err != nil && needsUser {
		return nil, toStatus(err)
	}
	response, err := runOrReplay(ctx, c.Operator, info.FullMethod, req, serve)
	if _, isAboutSites := info.Server.(*SiteService); isAboutSites && errors.Is(err, domaincache.ErrWaits) {
		return nil, siteWaitsStatus(err)
	}
	return response, toStatus(err)
}

// callerOf returns the user that serveCall has required. Without one it returns a user who has no role.
func callerOf(ctx context.Context) access.Operator {
	p, _ := access.OperatorOf(ctx)
	return p
}

// toStatus translates the error of a service, unless that is a status itself. The text of an error that only wraps
// a status is not meant for the caller.
func toStatus(err error) error {
	if _, isStatus := err.(interface{ GRPCStatus() *status.Status }); isStatus {
		return err
	}
	return rpc.ToStatus(err)
}

// services serves gRPC services as JSON too. The gateway calls them in this process, through the interceptor.
type services struct {
	grpc.ClientConnInterface // no service has a stream

	grpc      *grpc.Server
	json      *runtime.ServeMux
	intercept grpc.UnaryServerInterceptor
	methods   map[string]boundMethod // by full name
}

type boundMethod struct {
	server  any
	handler grpc.MethodHandler
}

// add registers a service for gRPC and for JSON. All arguments but server are generated.
func (s *services) add[C any](
	desc *grpc.ServiceDesc,
	server any,
	newClient func(grpc.ClientConnInterface) C,
	addRoutes func(context.Context, *runtime.ServeMux, C) error,
) error {
	s.RegisterService(desc, server)
	return addRoutes(context.Background(), s.json, newClient(s))
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *services) RegisterService(desc *grpc.ServiceDesc, server any) {
	s.grpc.RegisterService(desc, server)
	for _, m := range desc.Methods {
		s.methods["/"+desc.ServiceName+"/"+m.MethodName] = boundMethod{server, m.Handler}
	}
}

// Invoke implements grpc.ClientConnInterface.
func (s *services) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	decode := func(into any) error {
		proto.Merge(into.(proto.Message), request.(proto.Message))
		return nil
	}
	m := s.methods[method]
	response, err := m.handler(m.server, ctx, decode, s.intercept)
	if err == nil {
		proto.Merge(reply.(proto.Message), response.(proto.Message))
	}
	return err
}
