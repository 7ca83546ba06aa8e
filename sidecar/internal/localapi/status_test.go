package localapi_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestStatus_ListsOnlyTheRequestedHolds(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	a := acquire(t, s, `{"scope": "acme/environment:a", "wait": "60s", "lineage": "build-7/test", "job": "ci-1"}`)
	b := acquire(t, s, `{"scope": "acme/environment:b", "wait": "60s", "lineage": "build-70", "job": "ci-2/loan"}`)
	for name, tc := range map[string]struct {
		query string
		want  []event
	}{
		"no filter":           {"", []event{a, b}},
		"omit_holds":          {"omit_holds=true", nil},
		"omit_holds and more": {"omit_holds=true&leases=" + a.Lease, nil},
		"leases":              {"leases=unknown&leases=" + b.Lease, []event{b}},
		"an unknown lease":    {"leases=unknown", nil},
		"scopes":              {"scopes=" + a.Scope, []event{a}},
		"lineage":             {"lineage=build-7", []event{a}},
		"job_suffix":          {"job_suffix=/loan", []event{b}},
		"hold_key":            {"hold_key=" + a.HoldKey, []event{a}},
		"two filters":         {"lineage=build-70&leases=" + a.Lease, []event{a, b}},
	} {
		t.Run(name, func(t *testing.T) {
			code, text := call(t, s, "/v1/status?"+tc.query, "")
			require.Equal(t, http.StatusOK, code, text)
			var status struct {
				Abilities []string
				Holds     []event
			}
			require.NoError(t, json.Unmarshal([]byte(text), &status))
			require.NotEmpty(t, status.Abilities)
			require.Equal(t, tc.want, status.Holds)
		})
	}
}

func TestStatus_RejectsAMalformedFilter(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for query, problem := range map[string]string{
		"scopes=prod": "prod",
		"hold_key=1":  "key",
	} {
		t.Run(query, func(t *testing.T) { requireRefused(t, s, "/v1/status?"+query, "", http.StatusBadRequest, problem) })
	}
}
