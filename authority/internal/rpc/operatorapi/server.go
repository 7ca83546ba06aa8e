package operatorapi

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/rpc/rest"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/door"
)

// Limits of the people's port, in bytes.
const (
	maxHeader = 64 << 10
	maxBody   = 1 << 20
)

// Server serves gRPC and JSON on one TLS port.
type Server struct {
	http *http.Server
	api  *rest.API
}

// NewServer makes the server. It opens nothing.
func NewServer(c Config) (*Server, error) {
	failed := failures{c.Log.Named("people")}
	calls := newCalls(failed, maxBody)
	api, err := rest.New(failed.problem, failed.log)
	if err != nil {
		return nil, err
	}
	for _, register := range c.services() {
		if err := register(calls, api.Gateway); err != nil {
			return nil, err
		}
	}
	// Errors in the handshake of a client are for that client, and not for the operator.
	errorLog, err := zap.NewStdLogAt(c.Log.Named("people"), zap.DebugLevel)
	if err != nil {
		return nil, err
	}
	stopping, stop := context.WithCancel(context.Background())
	server := &http.Server{
		Handler:           c.withSites(withPages(stopping, authenticated(c.Users, c.doors(calls, newKeyed(api), failed)), c.Dashboard)),
		TLSConfig:         &tls.Config{Certificates: []tls.Certificate{c.Certificate}, MinVersion: tls.VersionTLS13},
		MaxHeaderBytes:    maxHeader,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          errorLog,
	}
	server.RegisterOnShutdown(stop)
	return &Server{http: server, api: api}, nil
}

func newCalls(failed failures, limit int) *grpc.Server {
	return grpc.NewServer(append(ability.ServerOptions(ability.Authority), grpc.MaxRecvMsgSize(limit), grpc.ChainUnaryInterceptor(failed.intercept))...)
}

// doors gives the letters of sites a wider door than other requests. A gRPC server has one limit for
// all its calls, so they have a server of their own.
func (c Config) doors(calls, json http.Handler, failed failures) http.Handler {
	letters := newCalls(failed, maxLetterBody)
	pb.RegisterSiteServiceServer(letters, c.sites())
	usual, wide := door.New(calls, json, bodyLimits()), door.New(letters, json, door.Limits{Bytes: maxLetterBody, Within: door.BodyTimeout})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if carriesLetter(r) {
			wide.ServeHTTP(w, r)
			return
		}
		usual.ServeHTTP(w, r)
	})
}

// withSites serves other sites. Their signatures authenticate them.
func (c Config) withSites(next http.Handler) http.Handler {
	if c.Sites == nil || c.SiteLink == nil {
		return next
	}
	others := c.SiteLink.Handler(c.Sites, c.Log.Named("sites"))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, transport.Prefix) {
			others.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func bodyLimits() door.Limits { return door.Limits{Bytes: maxBody, Within: door.BodyTimeout} }

// authenticated puts the person behind the bearer token into the context. The
// services refuse a call without one, each in its own protocol.
func authenticated(known *access.People, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p, err := known.Authenticate(r.Header.Get("Authorization")); err == nil {
			r = r.WithContext(access.WithPerson(r.Context(), p))
		} else if !door.IsCall(r) { // enrolment, which needs no person, is a call
			r = door.WithoutBody(w, r)
		}
		next.ServeHTTP(w, r)
	})
}

// Serve accepts until Close.
func (s *Server) Serve(l net.Listener) error {
	err := s.http.ServeTLS(l, "", "")
	if err == http.ErrServerClosed {
		return nil
	}
	return err
}

// Close lets running calls end within ctx.
func (s *Server) Close(ctx context.Context) {
	if s.http.Shutdown(ctx) != nil {
		s.http.Close()
	}
}
