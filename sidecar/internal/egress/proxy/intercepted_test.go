package proxy_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// interceptedClient is the client's end of an intercepted connection to the provider.
type interceptedClient struct {
	*tls.Conn
	t  testing.TB
	in *bufio.Reader
}

func (b *bench) dialIntercepted() interceptedClient {
	b.t.Helper()
	ca, err := intercept.Open(filepath.Join(b.t.TempDir(), "ca.pem"), []string{"store.test"}, clock.System())
	require.NoError(b.t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b.t, err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	require.NoError(b.t, err)
	b.t.Cleanup(func() { client.Close() })
	server, err := l.Accept()
	require.NoError(b.t, err)
	b.proxy.InterceptHandler("p", ca.TLS("store.test"))(b.hold.Term.Key, server)
	conn := tls.Client(client, &tls.Config{InsecureSkipVerify: true}) // the certificate has its own tests
	return interceptedClient{Conn: conn, t: b.t, in: bufio.NewReader(conn)}
}

// sendRequest sends a request with a body of two bytes, or none for GET. It reads the response, unless
// that begins a tunnel.
func (c interceptedClient) sendRequest(method, host, path, header string) *http.Response {
	c.t.Helper()
	body := map[bool]string{false: "{}"}[method == "GET"]
	fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %d\r\n\r\n%s", method, path, host, header, len(body), body)
	resp, err := http.ReadResponse(c.in, nil)
	require.NoError(c.t, err)
	_, err = io.Copy(io.Discard, resp.Body)
	require.NoError(c.t, err)
	return resp
}

func TestAnInterceptedRequestKeepsItsHostAndPath(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == "DELETE" {
			panic(http.ErrAbortHandler)
		}
	})
	o := withProbeWindow(optionsFromProfile(t, "http"), 16*time.Millisecond)
	o.aliases = []*url.URL{{Scheme: "https", Host: "a.store.test"}, {Scheme: "https", Host: "b.store.test", Path: "/api/v3"}}
	b := setup(t, up.addr, o)
	conn := b.dialIntercepted()
	arrives := func(method, host, path string) {
		got := <-up.got
		require.Equal(t, []string{method, host, path}, []string{got.method, got.host, got.uri})
	}
	for _, method := range []string{"PUT", "GET", "OPTIONS"} { // each leaves in another way
		for host, path := range map[string]string{"a.store.test": "/dir/f%2Fg", "b.store.test:443": "/api/v3/f?x=1", up.addr: "/f"} {
			require.Equal(t, http.StatusOK, conn.sendRequest(method, host, path, "").StatusCode)
			arrives(method, host, path)
		}
	}
	require.Equal(t, http.StatusBadRequest, conn.sendRequest("PUT", "b.store.test", "/api/v30/f", "").StatusCode, "it is outside the provider")

	const key = "Idempotency-Key: k\r\n"
	require.Equal(t, http.StatusOK, conn.sendRequest("PUT", "a.store.test", "/f", key).StatusCode)
	arrives("PUT", "a.store.test", "/f")
	require.Equal(t, "key-conflict", conn.sendRequest("PUT", up.addr, "/f", key).Header.Get("Forgeyard-Refusal"), "another host is another resource")

	conn.sendRequest("DELETE", "b.store.test", "/api/v3/f", "")
	arrives("DELETE", "b.store.test", "/api/v3/f")
	arrives("GET", "b.store.test", "/api/v3/f") // the probe
}

// kubectl sends its credentials over TLS only, so `kubectl exec` needs this.
func TestAnInterceptedConnectionBecomesATunnel(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		up, gone := startExecProvider(t)
		b := setup(t, up.addr, optionsWithTunnelRoute())
		conn := b.dialIntercepted()
		resp := conn.sendRequest("POST", up.addr, "/exec/1/start", "Connection: Upgrade\r\nUpgrade: tcp\r\n")
		require.Equal(t, http.StatusSwitchingProtocols, resp.StatusCode)
		require.Equal(t, "42", (<-up.got).header.Get("Fencing-Token"))
		fmt.Fprint(conn, "first\n")
		line, err := conn.in.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, "> first\n", line)
		if lost {
			b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Revoked })
			b.gate.Cut(b.hold.Term.Key)
			_, err = io.ReadAll(conn.in)
			require.Error(t, err, "a cut is no orderly end")
			require.Error(t, <-gone)
			require.Equal(t, effect.Unknown, b.awaitOutcome().State)
			continue
		}
		require.NoError(t, conn.CloseWrite())
		rest, err := io.ReadAll(conn.in)
		require.NoError(t, err)
		require.Equal(t, "1 lines\n", string(rest))
		require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
	}
}

func TestAnInterceptedRequestHasTheProviderWithTheLongestPath(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(http.ResponseWriter, *http.Request) {})
	routes, err := route.Compile(nil)
	require.NoError(t, err)
	otherTenant, err := scope.ParsePattern("other/*")
	require.NoError(t, err)
	at := func(path string) []*url.URL { return []*url.URL{{Scheme: "https", Host: "a.store.test", Path: path}} }
	server := &url.URL{Scheme: "http", Host: up.addr}
	b := setup(t, up.addr, options{
		aliases: at("/shop"),
		more: []proxy.Provider{
			{Name: "billing", URL: server, Aliases: at("/billing"), Routes: routes},
			{Name: "theirs", URL: server, Aliases: at("/shop/theirs"), Routes: routes, Scopes: scope.Patterns{otherTenant}},
		},
	})
	client := b.dialIntercepted()
	require.Equal(t, http.StatusOK, client.sendRequest("PUT", "a.store.test", "/billing/plan", "").StatusCode)
	require.Equal(t, "billing", b.awaitOutcome().Provider)
	require.Equal(t, http.StatusOK, client.sendRequest("PUT", "a.store.test", "/shop/plan", "").StatusCode)
	for _, path := range []string{"/shop/theirs/plan", "/shop/%74heirs/plan", "/shop/theirs%2fplan", "/shop/theirs;v=1/plan"} {
		require.Equal(t, http.StatusForbidden, client.sendRequest("PUT", "a.store.test", path, "").StatusCode, path)
	}
}
