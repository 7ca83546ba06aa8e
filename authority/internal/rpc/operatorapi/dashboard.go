package operatorapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/rpc/rest"
	"github.com/forgeyard/concurrency/shared/door"
)

// withPages sends the requests that are not for the API to pages. Their GET requests end with
// stopping, so that an event stream does not delay a stop.
func withPages(stopping context.Context, api, pages http.Handler) http.Handler {
	if pages == nil {
		return api
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if door.IsCall(r) || r.URL.Path == rest.OpenAPIPath || strings.HasPrefix(r.URL.Path, "/v1/") {
			api.ServeHTTP(w, r)
			return
		}
		r = bodyLimits().Bound(w, r)
		if r.Method == http.MethodGet {
			door.ServeUntil(stopping, pages, w, r)
			return
		}
		pages.ServeHTTP(w, r)
	})
}
