package main

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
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
		"nothing sent":                {},
		"a nested crash":              {script: nestedCrash},
		"an idle step that is killed": {script: cancelledStep},
		"a write":                     {script: post + readsResponse, serve: respondWith("HTTP/1.1 204 No Content\r\n\r\n")},
		"a write that failed":         {script: post + readsResponse, serve: respondWith("HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n")},
		"a read that hangs":           {script: get, serve: respondWith("")},

		"a write that hangs":    {script: post, serve: respondWith(""), unknown: 2},
		"a part of a response":  {script: post + readsResponse, serve: respondWith("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"), unknown: 1},
		"another protocol":      {script: startRemoteWork, serve: serveLikeSSH, unknown: 1},
		"a declared effect":     {script: `"$0" effect --provider git --operation push -- true; `, unknown: 1},
		"a step that is killed": {script: post + readsResponse + `exec 3>&-; ` + cancelledStep, serve: respondWith("HTTP/1.1 204 No Content\r\n\r\n"), unknown: 2},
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
			p := startRunBy(t, []string{"env", serveEngine(t, s, http.NotFound)}, s.Socket, []string{"--confine"}, command...)
			p.end()
			receipt := released(t, s)
			require.Equal(t, 1, receipt.Unknown, p.stderr())
			isJobFailed := name == "the command"
			require.False(t, isJobFailed && receipt.SentNoWrite, "the engine may have written")
		})
	}
}

func TestRelease_SaysWhetherTheJobWasInterruptedAndHasWritten(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	const call = openConsole + `printf '%s / HTTP/1.1\r\nHost: a\r\n\r\n' $METHOD >&3; cat <&3 >/dev/null; `
	const step = `"$0" once --operation acme/push --subject shop --key 1 -- `
	respond := respondWith("HTTP/1.1 204 No Content\r\n\r\n")
	for _, tt := range []struct {
		name, script             string
		serve                    func(*testing.T, net.Conn)
		interrupted, sentNoWrite bool
	}{
		{"a cancel before any call", "exit 143", nil, true, true},
		{"a cancel after a read", "METHOD=GET; " + call + "exit 143", respond, true, true},
		{"a cancel after a write", "METHOD=POST; " + call + "exit 143", respond, true, false},
		{"a cancel after another protocol", startRemoteWork + "exit 143", serveLikeSSH, true, false},
		{"a crash after a write", "METHOD=POST; " + call + "exit 134", respond, true, false},
		{"a failure with a leftover", "sleep 600 & exit 1", nil, false, true},
		{"a step that fails with a leftover", step + `sh -c 'sleep 600 & exit 1'; exit 1`, nil, false, true},
		{"a step that is cancelled", step + `sh -c 'exit 143'; exit 1`, nil, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, []string{"--confine"}, "bash", "-c", tt.script, self)
			if tt.serve != nil {
				tt.serve(t, accept())
			}
			p.end()
			receipt := released(t, s)
			require.Equal(t, tt.interrupted, receipt.Interrupted, p.stderr())
			require.Equal(t, tt.sentNoWrite, receipt.SentNoWrite, p.stderr())
		})
	}
}
