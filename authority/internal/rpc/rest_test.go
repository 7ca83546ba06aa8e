package rpc_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// reply is a response of the REST API.
type reply struct {
	status int
	header http.Header
	body   map[string]any
}

// sendRaw a request as it is written. Headers are pairs of name and value.
func (b *bench) sendRaw(who, method, path, body string, headers ...string) reply {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), method, "https://"+b.operatorAddr+path, strings.NewReader(body))
	require.NoError(b.t, err)
	if who != "" {
		req.Header.Set("Authorization", "Bearer "+who+"-secret")
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := b.http().Do(req)
	require.NoError(b.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(b.t, err)
	out := reply{status: resp.StatusCode, header: resp.Header}
	require.NoError(b.t, json.Unmarshal(text, &out.body), "%s", text)
	return out
}

const scopesPath = "/v1/concurrency/scopes/"

func TestEveryErrorIsAProblem(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").hold(prod)
	wrongEpoch := fmt.Sprintf(`{"command_id":%q,"scope":%q,"epoch":"1","reason":"x"}`, ulid.Make(), prod)
	for _, tc := range []struct {
		who, method, path, body string
		status                  int
		code                    any
		reason, header          string
	}{
		{"", "GET", "leases?limit=x", "", 401, 16, "unauthenticated", `Www-Authenticate: Bearer realm="forgeyard"`},
		{"", "GET", "scopes/x?foo=1", "", 401, 16, "unauthenticated", ""},
		{"reader", "GET", "leases?limit=x", "", 400, 3, "invalid-argument", ""},
		{"reader", "GET", "join-tokens", "", 403, 7, "permission-denied", ""},
		{"reader", "GET", "explain?scope=acme/environment:never", "", 404, 5, "not-found", ""},
		{"reader", "GET", "nothing", "", 404, 5, "unknown-path", ""},
		{"reader", "DELETE", "reservations", "", 405, 12, "wrong-method", "Allow: GET, POST"},
		{"reader", "GET", "scopes/a%2Fb/force-release", "", 405, 12, "wrong-method", "Allow: POST"},
		{"sre", "POST", "force-release", "{", 400, 3, "invalid-argument", ""},
		{"sre", "POST", "force-release", "{}", 400, "key-missing", "key-missing", ""},
		{"sre", "POST", "force-release", wrongEpoch, 409, 10, "wrong-epoch", ""},
		{"sre", "POST", "force-release", strings.Repeat(" ", 1<<20+1), 413, 3, "too-large", ""},
	} {
		got := b.sendRaw(tc.who, tc.method, "/v1/concurrency/"+tc.path, tc.body)
		require.Equal(t, tc.status, got.status, "%s: %v", tc.path, got.body)
		require.Equal(t, "application/problem+json", got.header.Get("Content-Type"), tc.path)
		require.EqualValues(t, tc.status, got.body["status"], tc.path)
		require.EqualValues(t, tc.code, got.body["code"], tc.path)
		require.Equal(t, tc.reason, got.body["reason"], tc.path)
		require.NotEmpty(t, got.body["detail"], tc.path)
		require.Equal(t, got.body["detail"], got.body["message"], tc.path)
		require.IsType(t, []any{}, got.body["details"], tc.path)
		name, value, _ := strings.Cut(tc.header, ": ")
		require.Equal(t, value, got.header.Get(name), tc.path)
	}
	require.Equal(t, "unknown-path", b.sendRaw("", "GET", "/", "").body["reason"], "without a dashboard")
	require.Equal(t, "wrong-method", b.sendRaw("", "PUT", "/openapi.json", "").body["reason"])
}

func TestQuery_RejectsAnUnknownParameter(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").hold(prod)

	odd := b.sendRaw("reader", "GET", "/v1/concurrency/explain?scope="+prod+"&tenant=x&%0D%0AX:%E2%80%AE=1", "")
	require.Equal(t, 400, odd.status)
	require.Contains(t, odd.body["detail"], `unknown query parameter "\r\nX:\u202e", "tenant": must be one of scope`)
	require.Equal(t, 400, b.sendRaw("admin", "GET", "/v1/concurrency/leases?scop="+prod, "").status)

	known := b.sendRaw("admin", "GET", "/v1/concurrency/leases?limit=1&pageToken=", "")
	require.Equal(t, 200, known.status, "the gateway takes names in camel case too")

	const formType = "application/x-www-form-urlencoded"
	form := b.sendRaw("reader", "POST", "/v1/concurrency/explain", "scope="+prod, "Content-Type", formType)
	require.Equal(t, prod, form.body["scope"], "curl -d works on a GET route")
	require.Equal(t, 400, b.sendRaw("reader", "POST", "/v1/concurrency/explain", "scope="+prod+"&x=1", "Content-Type", formType).status)

	for query, want := range map[string]string{
		"?scope=acme/environment:other": `unknown query parameter "scope"`,
		"?a&b&c&d&e&f&g":                `"e", ...: `,
		"?a=1;b=2":                      "malformed query",
	} {
		got := b.sendRaw("reader", "GET", scopesPath+url.PathEscape(prod)+query, "")
		require.Equal(t, 400, got.status, query)
		require.Equal(t, "unknown-parameter", got.body["reason"])
		require.Contains(t, got.body["detail"], want)
	}
}

func TestAMalformedParameterIsToldItsForm(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for query, want := range map[string]string{
		"limit=x": `limit "x": must be a whole number of 32 bits`, "ended=yes": `ended "yes": must be true or false`,
	} {
		require.Equal(t, want, b.sendRaw("reader", "GET", "/v1/concurrency/leases?"+query, "").body["detail"])
	}
	require.Equal(t, 200, b.sendRaw("reader", "GET", "/v1/concurrency/leases?ended=1&limit=5", "").status)
}

func TestAScopeIsNamedInThePath(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	for _, name := range []string{prod, "acme/environment:eu/web:v1+2@x", "acme/environment:a/force-release"} {
		held := a.hold(name)
		for _, id := range []string{url.PathEscape(name), url.QueryEscape(name), strings.ReplaceAll(name, "/", "%2f")} {
			require.Equal(t, name, b.sendRaw("reader", "GET", scopesPath+id, "").body["scope"], id)
		}
		path, body := scopesPath+url.PathEscape(name)+"/force-release", fmt.Sprintf(`{"epoch":"%d","reason":"stuck"`, held.GetEpoch())
		other := b.sendRaw("sre", "POST", path, body+`,"scope":"acme/environment:other"}`, "Idempotency-Key", name)
		require.Contains(t, other.body["detail"], `scope "acme/environment:other": must be absent from the body`)
		require.Equal(t, 403, b.sendRaw("reader", "POST", path, body+"}", "Idempotency-Key", name).status)
		forced := b.sendRaw("sre", "POST", path, body+"}", "Idempotency-Key", name, "Content-Type", "application/x-www-form-urlencoded")
		require.Equal(t, "draining", forced.body["answer"].(map[string]any)["code"], forced.body)

		bare := b.sendRaw("sre", "POST", scopesPath+name+"/force-release", body+"}")
		require.Equal(t, 404, bare.status)
		require.Contains(t, bare.body["detail"], "write each / in the name of a scope as %2F: "+path)
	}
	require.Contains(t, b.sendRaw("reader", "GET", scopesPath+prod, "").body["detail"], "as %2F: "+scopesPath+"acme%2Fenvironment:prod")

	for _, name := range []string{"50%", "a%2fb", "a b", "größe"} { // no scope has such a name
		got := b.sendRaw("reader", "GET", scopesPath+url.PathEscape("acme/environment:"+name), "")
		require.Equal(t, 400, got.status, name)
		require.Contains(t, got.body["detail"], `"acme/environment:`+name+`": name must be`)
	}
	require.Equal(t, 400, b.sendRaw("reader", "GET", scopesPath+"acme%252Fenvironment:prod", "").status, "decoded twice")
	require.Equal(t, 400, b.sendRaw("reader", "GET", scopesPath+"acme%2Fenvironment:%FF", "").status)
}

func TestAScopeThatAPersonHasClaimedIsRefusedInAWholeSentence(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	_, err := b.as("sre").ForceRelease(t.Context(), force(prod, a.hold(prod).GetEpoch(), "stuck"))
	require.NoError(t, err)
	b.advanceClock(maxTTL + lockDelay)
	_, err = b.as("sre").ReconcileScope(t.Context(), &pb.ReconcileScopeRequest{CommandId: ulid.Make().String(), Scope: prod, Reason: "looking"})
	require.NoError(t, err)

	got := b.sendRaw("admin", "POST", "/v1/concurrency/reconcile", `{"scope":"`+prod+`","reason":"me too"}`, "Idempotency-Key", "k")
	require.EqualValues(t, codes.FailedPrecondition, got.body["code"])
	require.Equal(t, "busy", got.body["reason"])
	require.Regexp(t, `^acme/environment:prod: busy; held by person:sre with epoch \d+ since \S+ \S+ UTC$`, got.body["detail"])
}
