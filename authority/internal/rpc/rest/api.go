package rest

import (
	"context"
	"io"
	"net/http"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/proto"
	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

// OpenAPIPath is where the API publishes its description, to everybody.
const OpenAPIPath = "/openapi.json"

// Explain turns the error of a service into what its caller may read.
type Explain func(r *http.Request, err error) Problem

// API serves the routes of proto/http.yaml.
type API struct {
	// Gateway takes the generated handlers of the services.
	Gateway *runtime.ServeMux

	routes    []proto.Route
	documents map[string]document // by path
}

// document is a response that never changes and needs no token.
type document struct{ contentType, text string }

// New returns an API without services.
func New(explain Explain) (*API, error) {
	routes, err := proto.Routes()
	if err != nil {
		return nil, err
	}
	a := &API{routes: routes, documents: map[string]document{}}
	a.Gateway = runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, &apiserver.JSON{MarshalOptions: marshalOptions()}),
		runtime.WithUnescapingMode(runtime.UnescapingModeAllExceptReserved), // %2F does not separate segments
		runtime.WithMiddlewares(a.withRequestChecks),
		runtime.WithErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error) {
			explain(r, err).Write(w)
		}),
		runtime.WithRoutingErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, _ int) {
			a.handleUnrouted(w, r)
		}),
	)
	a.Publish(OpenAPIPath, "application/json", proto.OpenAPI)
	return a, nil
}

func marshalOptions() protojson.MarshalOptions {
	return protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}
}

// Publish serves a text at a path, to everybody. Call it before the first request.
func (a *API) Publish(path, contentType, text string) {
	a.documents[path] = document{contentType, text}
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff") // a browser must not take users' text for a page
	d, ok := a.documents[r.URL.Path]
	switch {
	case !ok:
		a.Gateway.ServeHTTP(w, r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		writeMethodNotAllowed(w, r, []string{http.MethodGet, http.MethodHead})
	case checkQuery(w, r, nil):
		w.Header().Set("Content-Type", d.contentType)
		_, _ = io.WriteString(w, d.text) // a caller that is gone reads nothing
	}
}

// withRequestChecks runs after routing and before a service.
func (a *API) withRequestChecks(next runtime.HandlerFunc) runtime.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, variables map[string]string) {
		if _, err := access.OperatorOf(r.Context()); err != nil {
			ProblemOf(status.New(codes.Unauthenticated, err.Error())).Write(w)
			return
		}
		route := a.matchedRoute(r)
		fields := apiserver.ListParameters(route.Method, route.Call.Input(), variables)
		if checkQuery(w, r, fields) && checkValues(w, r, fields) && checkBodyMatchesPath(w, r, variables) {
			next(w, r, variables)
		}
	}
}

// matchedRoute returns the route that the gateway chose. The gateway serves a posted form by the GET
// route of a path that has no other.
func (a *API) matchedRoute(r *http.Request) proto.Route {
	pattern, _ := runtime.HTTPPattern(r.Context())
	path := strings.ReplaceAll(pattern.String(), "=*}", "}")
	var found proto.Route
	for _, route := range a.routes {
		if route.Path == path && (found.Call == nil || route.Method == r.Method) {
			found = route
		}
	}
	return found
}
