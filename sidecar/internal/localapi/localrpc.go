package localapi

import (
	"context"
	"net/http"

	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/line"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// withLocalRPC serves the Go client, which sends all of its calls over one connection of package
// line.
func (s *Server) withLocalRPC(svc *service, callers *connections, others http.Handler) http.Handler {
	calls := &line.Server{MaxRequest: maxBody, Context: s.callContext, Check: func(m proto.Message) error { return ability.Receive(ability.Sidecar, m) }}
	pb.RegisterLocalServiceServer(calls, svc)
	pb.RegisterHoldServiceServer(calls, svc)
	pb.RegisterHeldDeviceServiceServer(calls, svc)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == jobnet.Path && s.cfg.ListenForJob != nil {
			svc.handleListen(w, r, callers)
			return
		}
		if r.URL.Path != line.Path {
			others.ServeHTTP(w, r)
			return
		}
		conn, in, err := line.Upgrade(w, r)
		if err != nil {
			return
		}
		defer callers.onConnState(conn, http.StateClosed)
		defer context.AfterFunc(s.root, func() { conn.Close() })()
		calls.Serve(context.WithoutCancel(r.Context()), conn, in)
	})
}

// callContext does for local RPC what withUncancellableRelease and the tracer do for gRPC.
func (s *Server) callContext(ctx context.Context, method, traceparent string) context.Context {
	if method == pb.LocalService_Release_FullMethodName {
		ctx = context.WithoutCancel(ctx)
	}
	if s.cfg.Tracer != nil && traceparent != "" {
		ctx = tracing.Continue(ctx, traceparent)
	}
	return ctx
}
