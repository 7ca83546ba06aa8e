package main

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const thenIdle = `echo idle; exec sleep 600`

// serveEngine returns the variable that names a container engine which is no provider.
func serveEngine(t *testing.T, s *sidecartest.Sidecar, handle http.HandlerFunc) (variable string) {
	path := filepath.Join(filepath.Dir(s.Socket), "engine.sock")
	engine, err := net.Listen("unix", path)
	require.NoError(t, err)
	t.Cleanup(func() { engine.Close() })
	go func() { _ = http.Serve(engine, handle) }() // it ends with the listener
	return "DOCKER_HOST=unix://" + path
}

func TestProof_OutlastsARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	const call = openConsole + `printf '%s / HTTP/1.1\r\nHost: a\r\n\r\n' $METHOD >&3; cat <&3 >/dev/null; exec 3>&-; `
	respond := respondWith("HTTP/1.1 204 No Content\r\n\r\n")
	for _, tt := range []struct {
		name, script string
		serve        func(*testing.T, net.Conn)
		sentNoWrite  bool
	}{
		{"nothing sent", "", nil, true},
		{"a read", "METHOD=GET; " + call, respond, true},
		{"a connection without data", openConsole + `cat <&3; exec 3>&-; `, func(_ *testing.T, c net.Conn) { c.Close() }, true},
		{"a write", "METHOD=POST; " + call, respond, false},
		{"a declared effect", `"$0" effect --provider git --operation push -- true; `, nil, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, []string{"--confine"}, "bash", "-c", tt.script+thenIdle, self)
			if tt.serve != nil {
				tt.serve(t, accept())
			}
			require.Equal(t, "idle", p.hear(p.lines))
			s.Stop()
			s.Run()
			require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
			p.end()
			receipt := released(t, s)
			require.True(t, receipt.Interrupted, p.stderr())
			require.Equal(t, tt.sentNoWrite, receipt.SentNoWrite, p.stderr())
		})
	}
}

func TestProof_DecidesAboutARunThatIsKilled(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	const usesEngine = `curl -s --unix-socket "${DOCKER_HOST#unix://}" http://engine/; `
	for _, tt := range []struct {
		name, script string
		sentNoWrite  bool
	}{
		{"nothing sent", "", true},
		{"a container engine without a fence", usesEngine, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, neverBlocked())
			engine := serveEngine(t, s, func(http.ResponseWriter, *http.Request) {})
			p := startRunBy(t, []string{"env", engine}, s.Socket, []string{"--confine"}, "sh", "-c", tt.script+thenIdle)
			require.Equal(t, "idle", p.hear(p.lines))
			require.NoError(t, p.cmd.Process.Kill())
			receipt := released(t, s)
			require.Equal(t, 1, receipt.Unknown, "a daemon that the run does not see may still work")
			require.Equal(t, tt.sentNoWrite, receipt.SentNoWrite)
		})
	}
}

func TestProof_EndsWithAnEngineThatStartsDuringTheJob(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	s := sidecartest.Start(t, neverBlocked())
	engine := "DOCKER_HOST=unix://" + filepath.Join(filepath.Dir(s.Socket), "engine.sock")
	p := startRunBy(t, []string{"env", engine}, s.Socket, []string{"--confine"}, "sh", "-c", thenIdle)
	require.Equal(t, "idle", p.hear(p.lines))

	require.Equal(t, engine, serveEngine(t, s, func(http.ResponseWriter, *http.Request) {}))
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))

	require.False(t, released(t, s).SentNoWrite)
}
