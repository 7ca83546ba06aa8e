package proxy_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func TestAPreconditionCanBeAFieldOfAForm(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{routes: []route.Route{{
		Name:         "merge",
		Path:         "/merge",
		Kind:         route.Mutation,
		Precondition: route.Precondition{OneOf: []route.Location{{Of: route.OfForm, Name: "sha"}}},
	}}})
	const (
		encoded = "application/x-www-form-urlencoded; charset=utf-8"
		parts   = "multipart/form-data; boundary=b"
		end     = "--b--\r\n"
	)
	part := func(name string) string {
		return "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n6dcb09b\r\n"
	}
	for _, tc := range []struct{ kind, body, refusal string }{
		{encoded, "squash=true&sha=6dcb09b", ""},
		{parts, part("squash") + part("sha") + end, ""},
		{encoded, "squash=true&sha=", "none is there"},
		{"text/plain", "sha=6dcb09b", "none is there"},
		{parts, part("sha; filename=a") + end, "none is there"},
		{encoded, "sha=6dcb09b&sha=", "two ways"},
		{parts, part("sha") + part("sha") + end, "two ways"},
		{encoded, "sha=6dcb09b&note=%zz", "broken escape"},
		{parts, part("squash"), "malformed"},
	} {
		resp, text := b.sendRequest("PUT", "/merge", tc.body, "Content-Type", tc.kind)
		if tc.refusal == "" {
			require.Equal(t, http.StatusOK, resp.StatusCode, text)
			require.Equal(t, tc.body, (<-up.got).body)
			continue
		}
		b.requireRefusal(resp, text, "bad-request")
		require.Contains(t, text, tc.refusal, tc.body)
		up.requireNoRequest(t)
	}
}
