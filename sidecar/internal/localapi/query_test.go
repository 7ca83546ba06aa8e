package localapi_test

import (
	"net/http"
	"testing"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestQuery_RejectsAnUnknownParameter(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{})
	for path, problem := range map[string]string{
		"/v1/effects?scop=x": "must be one of",
		"/v1/blocked?kind=x": "must be one of kinds",
		"/v1/watch?key=x":    "must be one of hold_key",
		"/openapi.json?x":    "none is allowed here",
	} {
		t.Run(path, func(t *testing.T) { requireRefused(t, s, path, "", http.StatusBadRequest, problem) })
	}
	requireRefused(t, s, "/v1/acquire?wait=1m", `{"scope":"acme/environment:prod"}`, http.StatusBadRequest, "none is allowed here")
}
