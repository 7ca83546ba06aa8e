package operatorapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/rpc/rest"
	"github.com/forgeyard/concurrency/shared/door"
)

// withDashboard sends the requests that are not for the API to pages. Their GET requests end with
// stopping, so that an event stream does not delay a stop.
func withDashboard(stopping context.Context, api, dashboard http.Handler) http.Handler {
	if dashboard == nil {
		return api
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if door.IsCall(r) || r.URL.Path == rest.OpenAPIPath || strings.HasPrefix(r.URL.Path, "/v1/") {
			api.ServeHTTP(w, r)
			return
		}
		r = defaultBodyLimits().Bound(w, r)
		if r.Method == http.MethodGet {
			door.ServeUntil(stopping, dashboard, w, r)
			return
		}
		dashboard.ServeHTTP(w, r)
	})
}
