//go:build linux

package main

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestSidecarPaths_ShowsThePathOfAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	const path = "/hooks/aB3dE6gH9jK2mN5pQ8sT1vW4"
	tracker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(tracker.Close)
	opts := slow()
	opts.Providers = []sidecar.ProviderConfig{{Name: "tracker", URL: tracker.URL}}
	s := sidecartest.Start(t, opts)
	_, out, _ := forgeyard(t, "sidecar", "paths", "--socket", s.Socket)
	require.Contains(t, out, "no write of this machine")

	p := startRun(t, s.Socket, nil, "sh", "-c", "echo $FORGEYARD_URL_TRACKER; exec sleep 1000")
	resp, err := http.Post(p.hear(p.lines)+path, "text/plain", nil)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())

	_, out, _ = forgeyard(t, "sidecar", "paths", "--socket", s.Socket)
	require.Contains(t, out, "POST "+path)
}
