package localapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// startWithTracker starts a sidecar whose provider responds with 500 to a path that ends in /fail.
func startWithTracker(t *testing.T) *sidecartest.Sidecar {
	t.Helper()
	tracker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/fail") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(tracker.Close)
	opts := slow()
	opts.Providers = []sidecar.ProviderConfig{{Name: "tracker", URL: tracker.URL}}
	return sidecartest.Start(t, opts)
}

// writeToTracker returns the status of a write under a hold.
func writeToTracker(t *testing.T, s *sidecartest.Sidecar, holdKey, path string) int {
	t.Helper()
	var status struct{ Proxy string }
	_, text := call(t, s, "/v1/status", "")
	require.NoError(t, json.Unmarshal([]byte(text), &status))
	resp, err := http.Post("http://"+status.Proxy+"/h/"+holdKey+"/tracker"+path, "text/plain", nil)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

func TestAcquire_FindsTheJobOfItsCaller(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		path, variable, fields string
		wantAfterLoss          int
	}{
		"acquire":              {"/v1/acquire", "ci-7", "", http.StatusPreconditionFailed},
		"hold":                 {"/v1/hold", "ci-7", "", http.StatusPreconditionFailed},
		"another job":          {"/v1/acquire", "ci-8", "", http.StatusOK},
		"no job":               {"/v1/acquire", "", "", http.StatusOK},
		"an id of no job":      {"/v1/acquire", "ci-7/\xff", "", http.StatusOK},
		"the field goes first": {"/v1/acquire", "ci-7", `, "job": "ci-8"`, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startWithTracker(t)
			acquire(t, s, `{"scope": "acme/environment:prod", "wait": "60s", "detach": "600s", "job": "ci-7"}`)
			setJob := func(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, "FORGEYARD_JOB_ID="+tc.variable) }
			step := startController(t, s, tc.path, `{"scope": "acme/environment:staging", "wait": "60s"`+tc.fields+`}`, setJob).until("owned")
			require.Equal(t, http.StatusOK, writeToTracker(t, s, step.HoldKey, "/before"))

			s.Authority.ForceRelease(parse(t, "acme/environment:prod"), "ann", "stuck")
			require.Eventually(t, func() bool {
				var status struct{ Holds []event }
				_, text := call(t, s, "/v1/status", "")
				isHeld := func(e event) bool { return e.Scope == "acme/environment:prod" && e.State == "owned" }
				return json.Unmarshal([]byte(text), &status) == nil && !slices.ContainsFunc(status.Holds, isHeld)
			}, patience, 10*time.Millisecond)

			require.Equal(t, tc.wantAfterLoss, writeToTracker(t, s, step.HoldKey, "/after"))
		})
	}
}
