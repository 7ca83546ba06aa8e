package localapi

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/proto"
)

func handleOpenAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, proto.LocalOpenAPI) // a caller that is gone reads nothing
}

// documentedPaths has the operations of each path by their methods, in lower case.
var documentedPaths = sync.OnceValue(func() map[string]map[string]json.RawMessage {
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	_ = json.Unmarshal([]byte(proto.LocalOpenAPI), &document) // it is generated, and tests read it
	return document.Paths
})

// handleRoutingError responds with 405 or 404. The gateway would respond to a wrong method with 501.
func handleRoutingError(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, _ int) {
	allowed := strings.ToUpper(strings.Join(slices.Sorted(maps.Keys(documentedPaths()[r.URL.Path])), ", "))
	if allowed == "" {
		writeStatus(w, http.StatusNotFound, status.New(codes.NotFound, "there is no such path: /openapi.json lists them"))
		return
	}
	w.Header().Set("Allow", allowed)
	writeStatus(w, http.StatusMethodNotAllowed, status.Newf(codes.Unimplemented, "method %.20q: must be %s for %s", r.Method, allowed, r.URL.Path))
}
