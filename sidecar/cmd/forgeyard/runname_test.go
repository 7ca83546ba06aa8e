package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// silentOnNames serves a socket before that of a sidecar. It answers everything but the name of a
// command. Each such question goes to asked.
func silentOnNames(t *testing.T, s *sidecartest.Sidecar) (socket string, asked <-chan struct{}) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	require.NoError(t, err)
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	through := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "sidecar"})
	through.FlushInterval = -1
	through.Transport = &http.Transport{
		Protocols: protocols,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", s.Socket)
		},
	}
	names := make(chan struct{}, 1)
	srv := &http.Server{
		Protocols: protocols,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "HoldService/Work") {
				names <- struct{}{}
				<-r.Context().Done()
				return
			}
			through.ServeHTTP(w, r)
		}),
	}
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(func() { srv.Close() })
	return socket, names
}

// TestFC12_ACommandStartsWhenTheSidecarKnowsOfIt: else nobody would learn that it was killed.
func TestFC12_ACommandStartsWhenTheSidecarKnowsOfIt(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	socket, asked := silentOnNames(t, s)
	p := startRun(t, socket, nil, "sh", "-c", "echo works")
	<-asked
	require.NoError(t, p.cmd.Process.Signal(unix.SIGINT))
	code, said := p.end()
	require.Equal(t, cli.ExitInterrupted, code, said)
	require.Empty(t, p.lines, "the command was started")
	require.Zero(t, released(t, s).Unknown)
}
