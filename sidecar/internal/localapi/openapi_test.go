package localapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/proto"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// documentedAPI validates requests and responses against the document that the sidecar serves.
type documentedAPI struct {
	t         *testing.T
	client    *http.Client
	doc       *openapi3.T
	succeeded map[string]bool // by path
}

func loadDocumentedAPI(t *testing.T, s *sidecartest.Sidecar) *documentedAPI {
	t.Helper()
	_, text := call(t, s, "/openapi.json", "")
	doc, err := openapi3.NewLoader().LoadFromData([]byte(text))
	require.NoError(t, err)
	require.NoError(t, doc.Validate(t.Context()))
	for _, schema := range doc.Components.Schemas { // a field that the document lacks must fail
		schema.Value.WithoutAdditionalProperties()
	}
	return &documentedAPI{t: t, client: dial(s.Socket), doc: doc, succeeded: map[string]bool{}}
}

// call posts the body, or gets without one. It returns the first message, and leaves a stream open.
func (a *documentedAPI) call(status int, target, body string) (message map[string]any) {
	a.t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(a.t.Context(), method, a.doc.Servers[0].URL+target, strings.NewReader(body))
	require.NoError(a.t, err)
	op := a.checkRequest(req, body)
	resp, err := a.client.Do(req)
	require.NoError(a.t, err)
	a.t.Cleanup(func() { resp.Body.Close() })
	require.NoError(a.t, json.NewDecoder(resp.Body).Decode(&message), target)
	require.Equal(a.t, status, resp.StatusCode, "%s: %v", target, message)
	described := op.Responses.Default()
	if status == http.StatusOK {
		described, a.succeeded[req.URL.Path] = op.Responses.Status(status), true
	}
	content := described.Value.Content[resp.Header.Get("Content-Type")]
	require.NotNil(a.t, content, "%s: %s", target, resp.Header.Get("Content-Type"))
	require.NoError(a.t, content.Schema.Value.VisitJSON(message), target)
	return message
}

func (a *documentedAPI) checkRequest(req *http.Request, body string) *openapi3.Operation {
	a.t.Helper()
	item := a.doc.Paths.Value(req.URL.Path)
	require.NotNil(a.t, item, "%s: run `make generate`", req.URL.Path)
	op := item.GetOperation(req.Method)
	require.NotNil(a.t, op, req.URL.Path)
	require.NotEmpty(a.t, op.Summary, "%s: its call needs a comment", req.URL.Path)
	for name := range req.URL.Query() {
		require.NotNil(a.t, op.Parameters.GetByInAndName("query", name), "%s: %s", req.URL.Path, name)
	}
	if body != "" {
		var fields any
		require.NoError(a.t, json.Unmarshal([]byte(body), &fields))
		require.NoError(a.t, op.RequestBody.Value.Content.Get("application/json").Schema.Value.VisitJSON(fields), req.URL.Path)
	}
	return op
}

func TestEveryLocalRouteRespondsAsOpenAPISays(t *testing.T) {
	t.Parallel()
	const ok = http.StatusOK
	s := sidecartest.Start(t, slow())
	api := loadDocumentedAPI(t, s)
	withKey := func(hold map[string]any, rest string) string {
		return fmt.Sprintf(`{"hold_key": %q%s}`, hold["hold_key"], rest)
	}
	api.call(ok, "/openapi.json", "")

	held := api.call(ok, "/v1/acquire", `{"scope": "acme/environment:a", "more": [{"scope": "acme/environment:b"}], "wait": "60s"}`)
	api.call(ok, "/v1/hold", withKey(held, ""))
	api.call(ok, fmt.Sprint("/v1/watch?hold_key=", held["hold_key"]), "")
	api.call(ok, "/v1/claim", withKey(held, ""))
	begun := api.call(ok, "/v1/effects/begin", withKey(held, `, "provider": "git", "operation": "push"`))["effect"].(map[string]any)
	api.call(ok, "/v1/effects/finish", withKey(held, fmt.Sprintf(`, "effect": %q, "outcome": "succeeded"`, begun["id"])))
	require.NotEmpty(t, api.call(ok, "/v1/effects?scope=acme/environment:a&state=succeeded&limit=5", "")["effects"])
	require.NotEmpty(t, api.call(http.StatusBadRequest, "/v1/acquire", `{"scope": "acme/environment:a"}`)["details"])
	api.call(ok, "/v1/detach", withKey(held, `, "detach": "600s"`))
	require.NotEmpty(t, api.call(ok, "/v1/status", "")["holds"])
	api.call(ok, "/v1/settle", withKey(held, ""))
	api.call(ok, "/v1/release", withKey(held, ""))
	api.call(http.StatusNotFound, "/v1/hold", withKey(held, ""))
	api.call(http.StatusBadRequest, "/v1/watch", "")
	api.call(ok, "/v1/give-back", `{"scope": "acme/environment:a", "lineage": "build-7"}`)
	api.call(ok, "/v1/keep-alive", `{"client": "controller-1"}`)
	api.call(ok, "/v1/report-cancel", withKey(api.call(ok, "/v1/acquire", `{"scope": "acme/environment:cancelled"}`), `, "cancelled_at": ["2026-01-01T00:00:00Z"]`))
	api.call(ok, "/v1/offline", withKey(api.call(ok, "/v1/acquire", `{"scope": "acme/device:rack-1"}`), `, "reason": "no screen"`))

	record := api.call(ok, "/v1/keys/begin", keyed("k", ""))["answer"].(map[string]any)["record"].(map[string]any)
	api.call(ok, "/v1/keys/complete", keyed("k", fmt.Sprintf(`, "attempt": %q, "state": "succeeded"`, record["attempt"])))
	api.call(ok, "/v1/keys/inspect", keyed("k", ""))

	const unknown = "01JF8Z6M0000000000000EFF01"
	s.Authority.Block(parse(t, blockedScope), effect.Effect{ID: unknown, Provider: "tracker", State: effect.Unknown})
	require.NotEmpty(t, api.call(ok, "/v1/blocked?kinds=environment&kinds=migration", "")["scopes"])
	api.call(ok, "/v1/evidence?scope="+blockedScope, "")
	held = api.call(ok, "/v1/acquire", `{"scope": "`+blockedScope+`", "purpose": "reconcile"}`)
	api.call(ok, "/v1/resolve", withKey(held, `, "resolutions": [{"effect": "`+unknown+`", "outcome": "failed", "seen": "no plan"}], "reopen": true, "seen": "looked"`))

	routes, err := proto.LocalRoutes()
	require.NoError(t, err)
	for _, route := range routes {
		require.True(t, api.succeeded[route.Path], "%s: call it in this test", route.Path)
	}
	require.Len(t, api.succeeded, api.doc.Paths.Len())
}
