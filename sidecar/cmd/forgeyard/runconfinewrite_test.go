package main

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// needOwnNamespaces is exectest.NeedNamespaces for a test that needs no root.
func needOwnNamespaces(t *testing.T) {
	exectest.SkipIfShort(t)
	out, err := exec.Command("unshare", "--map-root-user", "--net", "true").CombinedOutput()
	if err != nil {
		require.Empty(t, os.Getenv("CI"), "this test needs user and network namespaces: %v: %s", err, out)
		t.Skipf("needs user and network namespaces: %v: %s", err, out)
	}
}

// The job writes to the real address of a provider: once as the holder, and once more when it is told of a force
// release. `make test` runs this test by its name.
func TestConfineLetsOnlyTheHolderWrite(t *testing.T) {
	t.Parallel()
	needOwnNamespaces(t)
	writes := make(chan string, mostLines)
	plans := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		writes <- r.Method + " " + r.URL.Path + " " + r.Header.Get("Fencing-Token")
	}))
	t.Cleanup(plans.Close)
	s := sidecartest.Start(t, sidecartest.Options{
		Budget:    sidecartest.LostAfter(time.Minute, patience), // the job has time for its stale write
		Providers: []sidecar.ProviderConfig{{Name: "plans", URL: plans.URL}},
	})

	p := startRun(t, s.Socket, []string{"--confine"}, "bash", "-c", `
		put() { curl -sSf --noproxy '*' -X PUT -d v41 "$0/$1" && echo "$1 landed" || echo "$1 failed"; }
		trap 'put stale; exit' TERM
		put first
		while :; do sleep 0.05; done`, plans.URL)
	require.Equal(t, "first landed", p.hear(p.lines), p.stderr())
	require.Equal(t, "PUT /first "+sidecartest.FirstEpoch.String(), <-writes)

	s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
	require.Equal(t, "stale failed", p.hear(p.lines), p.stderr())
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
	require.Empty(t, writes)
	require.Contains(t, p.stderr(), "error: 412", "the gate has refused it")
}

func TestConfineRefusesASidecarThatTakesNoConnections(t *testing.T) {
	t.Parallel()
	needOwnNamespaces(t)
	s := sidecartest.Start(t, sidecartest.Options{WrapLocal: func(l net.Listener) net.Listener { return olderListener{l} }})
	started := t.TempDir() + "/started"
	code, line := startRun(t, s.Socket, []string{"--confine"}, "touch", started).end()
	require.Equal(t, cli.ExitRefused, code, line)
	require.Contains(t, line, "forgeyard: --confine: the command was not started: the sidecar is too old for this command. Upgrade")
	require.NoFileExists(t, started)
}

// olderListener responds with 404 to the requests for jobnet.ConnectPath.
type olderListener struct{ net.Listener }

func (l olderListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		request := peekRequest(c.(*net.UnixConn))
		if !strings.HasPrefix(request, "POST "+jobnet.ConnectPath+" ") {
			return c, nil
		}
		_, _ = io.CopyN(io.Discard, c, int64(len(request))) // unread data would turn the close into a reset
		_, _ = io.WriteString(c, "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")
		c.Close()
	}
}

// peekRequest waits for the first data of a connection, and leaves it there. It is empty after an error.
func peekRequest(c *net.UnixConn) (request string) {
	raw, err := c.SyscallConn()
	if err != nil {
		return ""
	}
	_ = raw.Read(func(fd uintptr) bool {
		buffer := make([]byte, 1024)
		n, _, err := unix.Recvfrom(int(fd), buffer, unix.MSG_PEEK)
		request = string(buffer[:max(n, 0)])
		return err != unix.EAGAIN
	})
	return request
}
