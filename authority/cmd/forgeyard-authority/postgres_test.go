package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// freeAddress is one that nobody listened on a moment ago.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

// nowhere is a database that does not answer, instead of the one in an example.
func nowhere(t *testing.T) string {
	return "FORGEYARD_AUTHORITY_STORE_URL=postgres://forgeyard@" + freeAddress(t) + "/forgeyard"
}

// readyz polls until it answers want, which it must within the time.
func readyz(t *testing.T, ops string, want int) string {
	t.Helper()
	late, probe := time.After(time.Minute), time.NewTicker(5*time.Millisecond)
	defer probe.Stop()
	for {
		resp, err := http.Get("http://" + ops + "/readyz")
		if err == nil {
			text, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			require.NoError(t, err)
			if resp.StatusCode == want {
				return string(text)
			}
		}
		select {
		case <-late:
			t.Fatalf("readyz does not become %d: %v", want, err)
		case <-probe.C:
		}
	}
}

func TestServeOnPostgres(t *testing.T) {
	t.Parallel()
	path, _ := configured(t)
	ops := freeAddress(t)
	environ := []string{
		"FORGEYARD_AUTHORITY_STORE_KIND=postgres", "FORGEYARD_AUTHORITY_STORE_URL=" + pgtest.Database(t),
		"FORGEYARD_AUTHORITY_LISTEN_OPS=" + ops, "FORGEYARD_AUTHORITY_LOG_LEVEL=error",
	}
	err := run(t.Context(), []string{"serve", "-c", path}, environ, os.Stdout)
	require.ErrorContains(t, err, "forgeyard-authority migrate", "it says what to do")
	for range 2 { // again does nothing
		var out bytes.Buffer
		require.NoError(t, run(t.Context(), []string{"migrate", "-c", path}, environ, &out))
		require.Equal(t, "OK\n", out.String())
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- run(ctx, []string{"serve", "-c", path}, environ, os.Stdout) }()
	readyz(t, ops, http.StatusOK)
	cancel()
	require.NoError(t, <-done)
}

func TestCheckConfigAsksTheDatabase(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	path, _ := configured(t)
	environ := func(url string) []string {
		return []string{"FORGEYARD_AUTHORITY_STORE_KIND=postgres", "FORGEYARD_AUTHORITY_STORE_PATH=", "FORGEYARD_AUTHORITY_STORE_URL=" + url}
	}
	server, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	defer server.Stop()
	url := server.Database(t)
	out, err := check(t, environ(url), "-c", path)
	require.NoError(t, err)
	require.Equal(t, "OK\n", out)
	// Without this function the authority cannot notice a restore.
	require.NoError(t, server.Restore(t.Context(), "hidden", []byte("CREATE ROLE tenant LOGIN; REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC;")))
	hidden := strings.Replace(server.URL("hidden"), "postgres@", "tenant@", 1)
	_, err = check(t, environ(hidden), "-c", path)
	require.ErrorContains(t, err, "store.url: the server does not report its system identifier")
	server.Kill()
	out, err = check(t, environ(url), "-c", path)
	require.NoError(t, err, "a unit runs it before each start, also while the database fails over")
	require.NotContains(t, out, "OK")
}

func TestNotReadyWhileTheStoreIsGone(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	path, _ := configured(t)
	ops := freeAddress(t)
	environ := []string{
		"FORGEYARD_AUTHORITY_STORE_KIND=postgres", "FORGEYARD_AUTHORITY_STORE_URL=" + server.Database(t),
		"FORGEYARD_AUTHORITY_LISTEN_OPS=" + ops, "FORGEYARD_AUTHORITY_LOG_LEVEL=fatal",
		"FORGEYARD_AUTHORITY_TIMING_INTERVAL=1s", "FORGEYARD_AUTHORITY_TIMING_SWEEP=100ms",
	}
	require.NoError(t, run(t.Context(), []string{"migrate", "-c", path}, environ, io.Discard))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- run(ctx, []string{"serve", "-c", path}, environ, os.Stdout) }()
	readyz(t, ops, http.StatusOK)
	server.Kill()
	text := readyz(t, ops, http.StatusServiceUnavailable)
	require.True(t, strings.Contains(text, "has not responded"), text)
	require.NoError(t, server.Start(t.Context()))
	readyz(t, ops, http.StatusOK)
	cancel()
	require.NoError(t, <-done, "by itself, without a restart")
}
