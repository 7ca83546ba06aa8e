package dashboard_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// requestWithToken sends a request as a script does: without cookies, and without following a redirect.
func (s *stack) requestWithToken(method, path, token string) (status int, body string) {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, "https://"+s.Authority.OperatorAPI+path, nil)
	require.NoError(s.t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := s.newVisitor().HTTP.Transport.RoundTrip(req)
	require.NoError(s.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return resp.StatusCode, string(text)
}

func TestExport_RefusesAScriptWithoutAToken(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	for name, c := range map[string]struct {
		header http.Header
		status int
	}{
		"no token":       {http.Header{}, http.StatusUnauthorized},
		"an empty token": {http.Header{"Authorization": {"Bearer"}, "Accept": {"*/*"}}, http.StatusUnauthorized},
		"a browser":      {http.Header{"Accept": {"text/html,application/xhtml+xml,*/*;q=0.8"}}, http.StatusSeeOther},
	} {
		t.Run(name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.Authority.OperatorAPI+"/scopes?as=csv", nil)
			require.NoError(t, err)
			req.Header = c.header
			resp, err := s.newVisitor().HTTP.Transport.RoundTrip(req)
			require.NoError(t, err)
			defer resp.Body.Close()
			require.Equal(t, c.status, resp.StatusCode)
		})
	}
}

func TestExport_AcceptsABearerTokenWithItsRoles(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.acquireScopes(s.startNode("node-a", "", steadySession()), "deployment:web-6", prod)
	for _, path := range []string{"/scopes?as=json", "/scopes?as=csv", "/leases?as=csv"} {
		require.Eventually(t, func() bool {
			_, body := s.requestWithToken(http.MethodGet, path, tokenOf("developer"))
			return strings.Contains(body, prod)
		}, waitTimeout, often, path)
		status, body := s.requestWithToken(http.MethodGet, path, tokenOf("stranger"))
		assert.Equal(t, http.StatusOK, status, path)
		assert.NotContains(t, body, "acme", path)
	}

	for _, c := range []struct {
		method, path, user string
		status             int
		text               string
	}{
		{http.MethodGet, "/scopes", "oncall-1", http.StatusSeeOther, ""},
		{http.MethodPost, "/freeze?as=csv", "oncall-1", http.StatusSeeOther, ""},
		{http.MethodGet, "/scopes?as=xml", "developer", http.StatusBadRequest, "must be csv or json"},
		{http.MethodGet, "/freeze?as=json", "oncall-1", http.StatusBadRequest, "has no export"},
		{http.MethodGet, "/leases?as=json", "developer", http.StatusBadRequest, "must be csv on this page"},
		{http.MethodGet, "/leases?state=bogus&as=csv", "developer", http.StatusBadRequest, "must be one of"},
		{http.MethodGet, "/leases?sort=bogus&as=csv", "developer", http.StatusBadRequest, "must be one of"},
		{http.MethodGet, "/audit?action=bogus&as=text", "developer", http.StatusBadRequest, "must be one of"},
		{http.MethodGet, "/scopes?state=blocked&as=json", "developer", http.StatusBadRequest, "must be one of"},
		{http.MethodGet, "/leases?since=2h+ago&as=csv", "developer", http.StatusBadRequest, "is no filter of leases"},
		{http.MethodGet, "/leases?state=ended&kind=device&as=csv", "developer", http.StatusBadRequest, "is no filter of leases"},
		{http.MethodGet, "/leases?state=ended&kind=all&waiting=any&as=csv", "developer", http.StatusOK, "end_reason"},
		{http.MethodGet, "/scopes?as=json", "nobody", http.StatusUnauthorized, "not known"},
	} {
		status, body := s.requestWithToken(c.method, c.path, tokenOf(c.user))
		assert.Equal(t, c.status, status, c.path)
		assert.Contains(t, body, c.text, c.path)
		assert.Equal(t, strings.HasSuffix(c.path, "as=json"), json.Valid([]byte(body)), c.path)
	}
}

func TestLists_RefuseAnUnknownFilter(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.mustRunJob(s.startNode("node-a", "", steadySession()), "--scope", prod)
	v := s.signInAs("oncall-1")
	for _, path := range []string{
		"/leases?state=", "/leases?kind=", "/leases?waiting=", "/waiting?sort=", "/nodes?state=", "/nodes?cert=", "/calls?state=",
		"/audit?by=", "/audit?action=", "/trends?period=",
	} {
		t.Run(path, func(t *testing.T) {
			require.Equal(t, http.StatusOK, v.open(path).Status)
			require.Equal(t, http.StatusBadRequest, v.open(path+"bogus").Status)
		})
	}
	afterChangeOfState := v.waitForText("/leases?state=ended&kind=device", "1 lease has ended")
	require.Contains(t, v.click(afterChangeOfState, "All as CSV").HTML, prod)
}

// mustRunJob runs a job that succeeds at once.
func (s *stack) mustRunJob(on *cluster.Sidecar, flags ...string) {
	s.t.Helper()
	code, out := s.RunAsJob(on, slices.Concat([]string{"run"}, flags, []string{"--", "true"})...)
	require.Zero(s.t, code, out)
}
