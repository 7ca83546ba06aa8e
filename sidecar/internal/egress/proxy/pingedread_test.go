package proxy_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
)

const watchPath = "/api/v1/pods?watch=true"

// silenceableServer is an API server behind a load balancer. It responds with the protocol and the body of each
// request, and keeps a watch open.
type silenceableServer struct {
	net.Listener
	generation atomic.Int64 // connections of an earlier one drop what the server writes
}

func (s *silenceableServer) silenceConnections() { s.generation.Add(1) }

func (s *silenceableServer) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return silenceableConn{Conn: conn, server: s, born: s.generation.Load()}, nil
}

func (s *silenceableServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the test compares it
	if r.URL.Query().Has("silent") {
		<-r.Context().Done()
	}
	fmt.Fprint(w, r.Proto, string(body))
	if r.URL.Query().Has("watch") {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}
}

type silenceableConn struct {
	net.Conn
	server *silenceableServer
	born   int64
}

func (c silenceableConn) Write(b []byte) (int, error) {
	if c.server.generation.Load() != c.born {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// setupAPIServer starts a proxy in front of a server that offers the protocol.
func setupAPIServer(t *testing.T, protocol string, limits proxy.SilenceLimits) (*bench, *silenceableServer) {
	t.Parallel()
	server := &silenceableServer{}
	up := httptest.NewUnstartedServer(server)
	server.Listener, up.Listener = up.Listener, server
	up.TLS = &tls.Config{NextProtos: []string{protocol, "http/1.1"}}
	up.StartTLS()
	t.Cleanup(func() { up.Config.Close() })
	o := optionsFromProfile(t, "kubernetes")
	o.roots = x509.NewCertPool()
	o.form = errorform.Kubernetes
	o.silence = limits
	o.roots.AddCert(up.Certificate())
	return setup(t, server.Addr().String(), o), server
}

// apiClient has one connection to the sidecar.
type apiClient struct {
	t    testing.TB
	url  string
	conn *http.Transport
}

// connectAsController serves a fixed address as package leader does.
func (b *bench) connectAsController() apiClient {
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch call := b.proxy.RouteFixed(w, r, proxy.FixedTarget{Scope: b.hold.Term.Scope, Provider: "p", IsAPIServer: true}); {
		case call == nil:
		case call.NeedsHold():
			call.SendUnderHold(w, b.hold.Term.Key)
		default:
			call.SendUnfenced(w)
		}
	}))
	front.EnableHTTP2, front.Config.ConnContext = true, proxy.WithCallerSocket
	front.StartTLS()
	b.t.Cleanup(front.Close)
	return apiClient{t: b.t, url: front.URL, conn: front.Client().Transport.(*http.Transport)}
}

func (b *bench) connectIntercepted(server net.Addr) apiClient {
	ca, err := intercept.Open(filepath.Join(b.t.TempDir(), "ca.pem"), []string{"127.0.0.1"}, clock.System())
	require.NoError(b.t, err)
	front := startTCPProvider(b.t, func(_ int64, c *net.TCPConn) { b.proxy.InterceptHandler("p", ca.TLS("127.0.0.1"))(b.hold.Term.Key, c) })
	return apiClient{
		t:   b.t,
		url: "https://" + server.String(),
		conn: &http.Transport{
			ForceAttemptHTTP2: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // the certificate has its own tests
			DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", front.addr) },
		},
	}
}

// startRequest returns the head of the response. The request ends after a minute, with context.DeadlineExceeded.
func (c apiClient) startRequest(method, path, body string) *http.Response {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	c.t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, method, c.url+path, strings.NewReader(body))
	require.NoError(c.t, err)
	resp, err := c.conn.RoundTrip(req)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func (c apiClient) sendRequest(method, path, body string) string {
	c.t.Helper()
	text, err := io.ReadAll(c.startRequest(method, path, body).Body)
	require.NoError(c.t, err)
	return string(text)
}

// quickPings outlast a freeze of the machine.
var quickPings = proxy.SilenceLimits{PingAfter: 50 * time.Millisecond, PingTimeout: 6 * time.Second}

func TestPings_EndTheReadsOfASilentConnection(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	for _, way := range []string{"controller", "intercepted"} {
		t.Run(way, func(t *testing.T) {
			b, server := setupAPIServer(t, "h2", quickPings)
			client := b.connectAsController()
			if way == "intercepted" {
				client = b.connectIntercepted(server.Addr())
			}
			watch := client.startRequest("GET", watchPath, "")
			require.Equal(t, http.StatusOK, watch.StatusCode)
			server.silenceConnections()

			require.Equal(t, http.StatusBadGateway, client.startRequest("GET", "/api/v1/pods", "").StatusCode)
			_, err := io.ReadAll(watch.Body)
			require.Error(t, err, "the watch must not look complete")
			require.NotErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, "HTTP/2.0", client.sendRequest("GET", "/api/v1/pods", ""))
		})
	}
}

func TestPings_ARestartedControllerLeavesTheSilentConnectionBehind(t *testing.T) {
	b, server := setupAPIServer(t, "h2", proxy.SilenceLimits{PingAfter: time.Hour})
	b.connectAsController().startRequest("GET", watchPath, "")
	server.silenceConnections()
	require.Equal(t, "HTTP/2.0", b.connectAsController().sendRequest("GET", "/api/v1/pods", ""))
}

func TestPings_ReadsKeepTheirBodiesWithAndWithoutHTTP2(t *testing.T) {
	t.Parallel()
	for protocol, name := range map[string]string{"h2": "HTTP/2.0", "http/1.1": "HTTP/1.1"} {
		t.Run(name, func(t *testing.T) {
			b, _ := setupAPIServer(t, protocol, proxy.SilenceLimits{})
			client := b.connectAsController()
			for _, body := range []string{"", "{}", strings.Repeat(" ", 2<<20)} {
				require.Equal(t, name+body, client.sendRequest("POST", "/apis/authentication.k8s.io/v1/tokenreviews", body))
			}
		})
	}
}

func TestWriteTimeout_EndsAControllersWriteWithoutAResponse(t *testing.T) {
	b, _ := setupAPIServer(t, "h2", proxy.SilenceLimits{WriteTimeout: 200 * time.Millisecond})
	client := b.connectAsController()
	for method, path := range map[string]string{"POST": "/api/v1/namespaces/a/pods", "PUT": "/api/v1/namespaces/a/pods/b", "DELETE": "/api/v1/namespaces/a/pods"} {
		resp := client.startRequest(method, path+"?silent", "{}")
		require.NotEmpty(t, resp.Header.Get(proxy.HeaderRefusal), method)
	}
}

func TestWriteTimeout_SparesOtherCallersAndCallsToPods(t *testing.T) {
	b, server := setupAPIServer(t, "h2", proxy.SilenceLimits{WriteTimeout: time.Nanosecond})
	require.Equal(t, "HTTP/1.1{}", b.connectAsController().sendRequest("POST", "/api/v1/namespaces/a/pods/b/proxy/backup", "{}"))
	require.Equal(t, "HTTP/1.1{}", b.connectIntercepted(server.Addr()).sendRequest("POST", "/api/v1/namespaces/a/pods", "{}"))
}
