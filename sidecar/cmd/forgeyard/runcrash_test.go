package main

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// respondWith serves one HTTP request. An empty response leaves the connection open.
func respondWith(response string) func(*testing.T, net.Conn) {
	return func(t *testing.T, c net.Conn) {
		_, err := http.ReadRequest(bufio.NewReader(c))
		require.NoError(t, err)
		if response != "" {
			_, err = io.WriteString(c, response)
			require.NoError(t, err)
			c.Close()
		}
	}
}

func TestCrash_BlocksNothingOnlyIfAllWasRead(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	const post = openConsole + `printf 'POST / HTTP/1.1\r\nHost: a\r\n\r\n' >&3; `
	const get = openConsole + `printf 'GET / HTTP/1.1\r\nHost: a\r\n\r\n' >&3; `
	const readsResponse = `cat <&3 >/dev/null; `
	const nestedCrash = `"$0" run --scope ` + prod + ` -- sh -c 'exit 134'; `
	const cancelledStep = `STEP='trap "exit 137" TERM; kill $RUN; while :; do sleep 0.05; done' \
		sh -c 'RUN=$$ exec "$0" run --scope ` + prod + ` -- sh -c "$STEP"' "$0"; `
	for name, c := range map[string]struct {
		script  string
		serve   func(*testing.T, net.Conn)
		unknown int
	}{
		"nothing sent":        {},
		"a nested crash":      {script: nestedCrash},
		"a write":             {script: post + readsResponse, serve: respondWith("HTTP/1.1 204 No Content\r\n\r\n")},
		"a write that failed": {script: post + readsResponse, serve: respondWith("HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n")},
		"a read that hangs":   {script: get, serve: respondWith("")},

		"a write that hangs":    {script: post, serve: respondWith(""), unknown: 2},
		"a part of a response":  {script: post + readsResponse, serve: respondWith("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"), unknown: 1},
		"another protocol":      {script: startRemoteWork, serve: serveLikeSSH, unknown: 1},
		"a declared effect":     {script: `"$0" effect --provider git --operation push -- true; `, unknown: 1},
		"a step that is killed": {script: cancelledStep, unknown: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, []string{"--confine"}, "bash", "-c", c.script+`exit 134`, self)
			if c.serve != nil {
				c.serve(t, accept())
			}
			code, line := p.end()
			require.Equal(t, 134, code, line)
			require.Equal(t, c.unknown, released(t, s).Unknown, p.stderr())
		})
	}
}

func TestCrash_BlocksIfFailuresAreToBeKept(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	s := sidecartest.Start(t, neverBlocked())
	p := startRunBy(t, nil, s.Socket, []string{"--confine", "--keep-on-failure", "1m"}, "sh", "-c", "exit 134")
	p.end()
	require.Equal(t, 1, released(t, s).Unknown, p.stderr())
}

func TestCrash_BlocksAfterAContainerEngineWithoutAFence(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	const usesEngine = `curl -s --unix-socket "${DOCKER_HOST#unix://}" http://engine/; exit 137`
	for name, command := range map[string][]string{
		"the command":  {"sh", "-c", usesEngine},
		"a nested run": {"sh", "-c", `"$0" run --scope ` + prod + ` -- sh -c "$1" || true`, self, usesEngine},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, neverBlocked())
			path := filepath.Join(filepath.Dir(s.Socket), "engine.sock")
			engine, err := net.Listen("unix", path)
			require.NoError(t, err)
			defer engine.Close()
			go func() { _ = http.Serve(engine, http.NotFoundHandler()) }() // it ends with the listener
			p := startRunBy(t, []string{"env", "DOCKER_HOST=unix://" + path}, s.Socket, []string{"--confine"}, command...)
			p.end()
			require.Equal(t, 1, released(t, s).Unknown, p.stderr())
		})
	}
}
