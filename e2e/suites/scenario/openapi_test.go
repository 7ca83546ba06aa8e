package scenario_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// fields are the parameters or the body of a request.
type fields = map[string]any

// restAPI calls operations by their names in the document that the authority serves, and validates
// every answer against it.
type restAPI struct {
	t           *testing.T
	client      *http.Client
	base, token string
	document    []byte
	routes      map[string]*routers.Route
	succeeded   map[string]bool
}

func (b *bench) restAPI() *restAPI {
	b.t.Helper()
	pool, err := identity.LoadPool(b.Authority.CA)
	require.NoError(b.t, err)
	token, err := os.ReadFile(b.Authority.AdminTokenFile)
	require.NoError(b.t, err)
	a := &restAPI{
		t:         b.t,
		base:      "https://" + b.Authority.OperatorAPI,
		token:     string(token),
		routes:    map[string]*routers.Route{},
		succeeded: map[string]bool{},
		client:    &http.Client{Transport: &http.Transport{TLSClientConfig: identity.ClientTLS(nil, pool, "localhost")}},
	}
	b.t.Cleanup(a.client.CloseIdleConnections)
	resp, err := a.client.Get(a.base + "/openapi.json")
	require.NoError(b.t, err)
	defer resp.Body.Close()
	a.document, err = io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	doc, err := openapi3.NewLoader().LoadFromData(a.document)
	require.NoError(b.t, err)
	for _, s := range doc.Components.Schemas { // a field that the document lacks must fail
		s.Value.WithoutAdditionalProperties()
	}
	for path, item := range doc.Paths.Map() {
		for method, op := range item.Operations() {
			a.routes[op.OperationID] = &routers.Route{Spec: doc, Path: path, PathItem: item, Method: method, Operation: op}
		}
	}
	return a
}

// newRequest puts each field where the document wants it, and leaves out those that it does not name.
func (a *restAPI) newRequest(route *routers.Route, f fields) *http.Request {
	path := route.Path
	query := url.Values{}
	header := http.Header{"Authorization": {"Bearer " + a.token}}
	body := fields{}
	for _, p := range route.Operation.Parameters {
		switch value, given := f[p.Value.Name]; {
		case p.Value.In == "header":
			header.Set(p.Value.Name, rand.Text())
		case p.Value.In == "path":
			path = strings.Replace(path, "{"+p.Value.Name+"}", url.PathEscape(fmt.Sprint(value)), 1)
		case given:
			query.Set(p.Value.Name, fmt.Sprint(value))
		}
	}
	var text []byte
	if b := route.Operation.RequestBody; b != nil {
		for name := range b.Value.Content.Get("application/json").Schema.Value.Properties {
			if value, given := f[name]; given {
				body[name] = value
			}
		}
		text, _ = json.Marshal(body) // plain values
	}
	req, err := http.NewRequestWithContext(a.t.Context(), route.Method, a.base+path+"?"+query.Encode(), bytes.NewReader(text))
	require.NoError(a.t, err)
	req.Header = header
	return req
}

// tryCall returns the answer, which may be a problem.
func (a *restAPI) tryCall(operation string, f fields) (*http.Response, []byte) {
	a.t.Helper()
	route := a.routes[operation]
	require.NotNil(a.t, route, operation)
	resp, err := a.client.Do(a.newRequest(route, f))
	require.NoError(a.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(a.t, err)
	require.NoError(a.t, openapi3filter.ValidateResponse(a.t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{Request: resp.Request, Route: route},
		Status:                 resp.StatusCode,
		Header:                 resp.Header,
		Body:                   io.NopCloser(bytes.NewReader(text)),
		Options:                &openapi3filter.Options{IncludeResponseStatus: true},
	}), "%s: %s", operation, text)
	a.succeeded[operation] = a.succeeded[operation] || resp.StatusCode == http.StatusOK
	return resp, text
}

// mustCall must succeed. It returns the value at a path in the answer; a list stands for its first item.
func (a *restAPI) mustCall(operation string, f fields, path ...string) (value any) {
	a.t.Helper()
	resp, text := a.tryCall(operation, f)
	require.Equal(a.t, http.StatusOK, resp.StatusCode, "%s: %s", operation, text)
	require.NoError(a.t, json.Unmarshal(text, &value))
	for _, name := range path {
		if list, ok := value.([]any); ok {
			require.NotEmpty(a.t, list, "%s: %s", operation, text)
			value = list[0]
		}
		value = value.(fields)[name]
	}
	return value
}

// listEffectIDs returns the ids of the effects that the holders of a scope left behind.
func (a *restAPI) listEffectIDs(scope string) (ids []string) {
	a.t.Helper()
	for _, reported := range a.mustCall("GetEvidence", fields{"scope": scope}, "evidence", "effects").([]any) {
		ids = append(ids, reported.(fields)["effect"].(fields)["id"].(string))
	}
	require.NotEmpty(a.t, ids)
	return ids
}

// runForgeyard runs the command against the authority and a sidecar: its exit code, and all that it printed.
func (b *bench) runForgeyard(on *cluster.Sidecar, args ...string) (int, string) {
	b.t.Helper()
	cmd := b.Command(args...)
	cmd.Env = []string{"PATH=" + b.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_CONFIG=" + b.Authority.OperatorConfig, "FORGEYARD_SOCKET=" + on.Socket}
	return fixture.Run(cmd)
}

// selfKillingCommand is a command whose outcome nobody knows.
func selfKillingCommand() []string { return []string{"--", "sh", "-c", "kill -9 $$"} }

// startBlocking serves the default policy, under which an unknown outcome blocks its scope.
func startBlocking(t *testing.T) *queue {
	t.Helper()
	q := &queue{t: t, b: startWith(t, "sqlite", map[string]any{"version": 1})}
	q.nodes[0] = q.b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	return q
}

func TestEveryRouteAnswersAsOpenAPISays(t *testing.T) {
	t.Parallel()
	openapi3filter.RegisterBodyDecoder("application/jwk-set+json", openapi3filter.JSONBodyDecoder)
	t.Run("sites", routesOfSites)
	const prod, lost = "acme/environment:prod", "acme/environment:lost"
	q := startBlocking(t)
	api, node := q.b.restAPI(), q.nodes[0]
	holder := q.startRun(0, "", "--scope", prod, "--link", "https://ci.example/runs/1", "--by", "team-shop")
	holder.waitUntilStarted()
	waiter := q.startRun(0, "", "--scope", prod, "--wait", "5m")
	request := waiter.waitUntilQueued()
	q.b.runForgeyard(node, append([]string{"run", "--scope", lost, "--", "forgeyard", "effect", "--provider", "git", "--operation", "push"}, selfKillingCommand()...)...)
	q.b.runForgeyard(node, append([]string{"once", "--operation", "acme/publish", "--subject", "shop", "--key", "1.4"}, selfKillingCommand()...)...)
	q.b.runForgeyard(node, "run", "--scope", "acme/environment:test", "--ordinal", "9", "--", "true")
	reservation := api.mustCall("CreateReservation", fields{"on": "acme/device:board", "last": "600s"}, "reservation", "id")
	token := api.mustCall("CreateJoinToken", fields{"tenants": []string{"acme"}, "uses": 1, "valid_for": "600s"}, "fingerprint")

	for name, route := range api.routes { // each one, also those that the story below does not know
		for _, scope := range []string{prod, lost, "no scope"} {
			if route.Method == http.MethodGet {
				api.tryCall(name, fields{"id": scope, "scope": scope, "scopes": scope})
			}
		}
		api.tryCall(name, nil)
	}

	api.mustCall("Explain", fields{"id": request})
	api.mustCall("Prioritize", fields{"id": request, "priority": 1, "reason": "urgent"})
	api.mustCall("RenewReservation", fields{"reservation": reservation, "extend": "60s"})
	api.mustCall("ReleaseReservation", fields{"reservation": reservation, "why": "done"})
	api.mustCall("RevokeJoinToken", fields{"fingerprint": token})
	api.mustCall("LowerOrdinal", fields{"scope": "acme/environment:test", "from": "9", "to": "1", "reason": "mistyped"})
	api.mustCall("ResolveIdempotency", fields{"attempt": api.mustCall("ListIdempotency", nil, "records", "attempt"), "state": "succeeded", "seen": "it is there"})
	api.mustCall("ReconcileScope", fields{"scope": lost, "reason": "looking"})
	for _, effect := range api.listEffectIDs(lost) {
		api.mustCall("ResolveScope", fields{"scope": lost, "resolutions": []fields{{"effect": effect, "outcome": "failed", "seen": "no commit"}}})
	}
	api.mustCall("ResolveScope", fields{"scope": lost, "reopen": true, "seen": "clean"})
	api.mustCall("ReopenScopes", fields{"scopes": []fields{{"scope": lost, "epoch": api.mustCall("GetScope", fields{"id": lost}, "epoch")}}, "seen": "clean"})
	resp, _ := api.tryCall("ForceRelease", fields{"scope": prod, "epoch": "1", "reason": "hangs"})
	require.Equal(t, http.StatusConflict, resp.StatusCode)
	api.mustCall("ForceReleaseScope", fields{"id": prod, "epoch": api.mustCall("GetScope", fields{"id": prod}, "holder", "epoch"), "reason": "hangs"})
	api.mustCall("ForceRelease", fields{"scope": lost, "epoch": api.mustCall("GetScope", fields{"id": lost}, "epoch"), "reason": "nobody holds it"})
	for _, decision := range []string{"RevokeNode", "RestoreNode", "RemoveNode"} {
		api.mustCall(decision, fields{"node": "node-a", "reason": "tried"})
	}
	_, decided := q.b.runForgeyard(node, "concurrency", "audit", "--people")
	for action := range strings.FieldsSeq(`priority-changed units-made units-prolonged units-released join-token-made join-token-revoked ordinal-lowered
		idempotency-resolved reconcile-claimed effect-resolved scope-reopened force-released node-revoked node-admitted node-removed`) {
		require.Contains(t, decided, " "+action+" ", "each decision has a line in the audit log")
	}
	for name := range api.routes {
		if !api.succeeded[name] {
			t.Logf("%s: only its errors were validated", name)
		}
	}
}

// The client is generated from what the running authority serves, as a user would do it.
func TestAGeneratedClientReads3000LeasesAndReleasesOne(t *testing.T) {
	t.Parallel()
	b, dir := startBench(t, "sqlite"), t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/restclient")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "openapi.json"), b.restAPI().document, 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "api"), 0o700))
	run := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	run("go", "run", "github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen", "-generate", "types,client", "-response-type-suffix", "Reply", "-package", "api", "-o", "api/api.go", "openapi.json")
	run("go", "build", "-o", "client", ".")

	local := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()}).Local()
	for set := range 50 {
		r := &pb.HoldRequest{Scope: fmt.Sprintf("acme/environment:eu/web-%d", set), Holder: &pb.Holder{Kind: "deployment", Id: "web"}}
		for i := range 59 {
			r.More = append(r.More, &pb.HoldAsk{Scope: fmt.Sprintf("%s-%d", r.GetScope(), i)})
		}
		_, err := local.Acquire(t.Context(), r)
		require.NoError(t, err)
	}
	said := run("./client", "https://"+b.Authority.OperatorAPI, b.Authority.CA, b.Authority.AdminTokenFile)
	t.Log(said)
	require.Regexp(t, `^page 1: 500 of 3000 leases\n(.*\n){4}page 6: 3000 of 3000 leases\n`+
		`acme/environment:eu/web-\S+ is held by deployment:web\nforce release: 409 wrong-epoch\nforce release: draining\n$`, said)
}

func TestWithoutPostgresCallersDoNotLearnWhereItIs(t *testing.T) {
	t.Parallel()
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	address, err := url.Parse(db.Database(noCleanupT{t}))
	require.NoError(t, err)
	b := serveOn(t, address.String())
	api, node := b.restAPI(), b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	db.Kill()

	database := strings.TrimPrefix(address.Path, "/")
	secrets := fmt.Sprintf(`user=|%s|:%d\b`, database, db.Port)
	require.Eventually(t, func() bool { // the first errors are of connections that were open
		resp, text := api.tryCall("ListLeases", nil)
		require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
		require.Equal(t, "1", resp.Header.Get("Retry-After"))
		require.NotRegexp(t, secrets, string(text))
		log, err := os.ReadFile(b.Authority.Log)
		return err == nil && regexp.MustCompile(`a request failed.*/v1/concurrency/leases.*database=`+database).Match(log)
	}, waitTimeout, waitTimeout/1000)
	for _, args := range [][]string{{"concurrency", "leases"}, {"run", "--scope", "acme/environment:prod", "--", "true"}} {
		code, said := b.runForgeyard(node, args...)
		require.NotZero(t, code, said)
		require.NotRegexp(t, secrets, said)
	}
	_, said := b.runForgeyard(node, "sidecar", "status", "-o", "json")
	require.NotRegexp(t, secrets, said)
}
