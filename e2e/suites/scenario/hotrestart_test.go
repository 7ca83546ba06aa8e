package scenario_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// A deployment makes calls while no sidecar runs, because the next one is just being started.
func TestACallWaitsWhileTheSidecarIsReplaced(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(srv.Close)
	a := b.StartSidecar(cluster.SidecarConfig{
		Node:    "node-a",
		Session: longSession(),
		Providers: []cluster.Provider{
			{Name: "plans", URL: srv.URL}, {Name: "console", URL: "tcp://" + startGreetingServer(t)},
		},
	})
	held := acquireMergeTarget(t, a, "deployer")
	for range 3 {
		require.NoError(t, a.Stop())
		call, err := net.Dial("tcp", a.Proxy)
		require.NoError(t, err)
		req, err := http.NewRequest(http.MethodPut, held.GetBaseUrls()["plans"]+"/plans/prod", strings.NewReader("plan 1"))
		require.NoError(t, err)
		require.NoError(t, req.Write(call))
		console, err := net.Dial("tcp", held.GetAddresses()["console"])
		require.NoError(t, err)

		require.NoError(t, a.Restart(t.Context()))
		resp, err := http.ReadResponse(bufio.NewReader(call), req)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode)
		require.NoError(t, call.Close())
		said, err := io.ReadAll(console)
		require.NoError(t, err)
		require.Equal(t, "welcome", string(said))
		require.NoError(t, console.Close())
	}
}

// startGreetingServer says a word to each connection, and ends it.
func startGreetingServer(t *testing.T) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "welcome") // the test sees what is missing
			c.Close()
		}
	}()
	return l.Addr().String()
}
