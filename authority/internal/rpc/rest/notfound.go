package rest

import (
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/proto"
)

// scopesPrefix begins the paths that name a scope.
const scopesPrefix = proto.Prefix + "scopes/"

// handleUnrouted responds with 405 or 404.
func (a *API) handleUnrouted(w http.ResponseWriter, r *http.Request) {
	path := r.URL.EscapedPath()
	var allowed []string
	for _, route := range a.routes {
		if route.Method != r.Method && matchesPathTemplate(route.Path, path) {
			allowed = append(allowed, route.Method)
		}
	}
	if len(allowed) > 0 {
		writeMethodNotAllowed(w, r, allowed)
		return
	}
	advice := OpenAPIPath + " lists the paths"
	if suggestion := a.suggestEscapedPath(r.Method, path); suggestion != "" {
		advice = "write each / in the name of a scope as %2F: " + suggestion
	}
	ProblemOf(status.Newf(codes.NotFound, "there is no path %q: %s", input.Clip(path), advice)).WithReason("unknown-path").Write(w)
}

func writeMethodNotAllowed(w http.ResponseWriter, r *http.Request, allowed []string) {
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	p := ProblemOf(status.Newf(codes.Unimplemented, "method %q: must be %s for this path", input.Clip(r.Method), strings.Join(allowed, " or ")))
	p.Status = http.StatusMethodNotAllowed
	p.WithReason("wrong-method").Write(w)
}

func matchesPathTemplate(template, path string) bool {
	return slices.EqualFunc(strings.Split(template, "/"), strings.Split(path, "/"), func(want, got string) bool {
		return want == got || strings.HasPrefix(want, "{")
	})
}

// maxScopePath is more than the path of any scope has, in bytes.
const maxScopePath = 1024

// suggestEscapedPath returns the path with the slashes of its scope escaped, or "" if that matches
// no route.
func (a *API) suggestEscapedPath(method, path string) string {
	rest, ok := strings.CutPrefix(path, scopesPrefix)
	if !ok || len(path) > maxScopePath {
		return ""
	}
	for _, route := range a.routes {
		action, ok := strings.CutPrefix(route.Path, scopesPrefix+"{scope}")
		if !ok || route.Method != method {
			continue
		}
		if name, ok := strings.CutSuffix(rest, action); ok && strings.Contains(name, "/") {
			return scopesPrefix + strings.ReplaceAll(name, "/", "%2F") + action
		}
	}
	return ""
}
