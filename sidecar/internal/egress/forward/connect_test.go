package forward_test

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// secure is a provider that speaks TLS, and its port.
func secure(t *testing.T) (*httptest.Server, string) {
	t.Helper()
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) }))
	t.Cleanup(srv.Close)
	_, port, err := net.SplitHostPort(srv.Listener.Addr().String())
	require.NoError(t, err)
	return srv, port
}

// through is a client that has the hold's address as its HTTPS_PROXY.
func (b *bench) through(srv *httptest.Server) *http.Client {
	b.t.Helper()
	proxy := &url.URL{Scheme: "http", Host: b.forward.Addresses(b.hold.Term.Key)[forward.ProxyName]}
	transport := srv.Client().Transport.(*http.Transport).Clone()
	transport.Proxy = func(*http.Request) (*url.URL, error) { return proxy, nil }
	transport.TLSClientConfig = &tls.Config{RootCAs: transport.TLSClientConfig.RootCAs, ServerName: "example.com"}
	b.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// connect sends the head of a CONNECT request as it is.
func (b *bench) connect(target string) (*net.TCPConn, *bufio.Reader, *http.Response) {
	b.t.Helper()
	c, err := net.Dial("tcp", b.forward.Addresses(b.hold.Term.Key)[forward.ProxyName])
	require.NoError(b.t, err)
	b.t.Cleanup(func() { c.Close() })
	require.NoError(b.t, c.SetDeadline(time.Now().Add(patience)))
	_, err = fmt.Fprintf(c, "CONNECT %s HTTP/1.1\r\nHost: %s\r\n\r\n", target, target)
	require.NoError(b.t, err)
	in := bufio.NewReader(c)
	resp, err := http.ReadResponse(in, &http.Request{Method: http.MethodConnect})
	require.NoError(b.t, err)
	return c.(*net.TCPConn), in, resp
}

// TestAClientWithAProxySettingIsFenced: the usual way, HTTPS_PROXY.
//
// Promise: A client that only knows a proxy setting is protected too, and reaches only the hosts that the configuration
// allows.
// Limit: A client that pins certificates cannot be intercepted.
func TestAClientWithAProxySettingIsFenced(t *testing.T) {
	t.Parallel()
	srv, port := secure(t)
	b := setup(t, "connect://127.0.0.1:"+port, nil)
	client := b.through(srv)
	resp, err := client.Post("https://127.0.0.1:"+port+"/x", "text/plain", strings.NewReader("plan"))
	require.NoError(t, err)
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, "plan", string(text))
	open := b.journal.List(journal.Filter{})
	require.Len(t, open, 1, "the tunnel is one effect")
	require.Equal(t, effect.Started, open[0].State)
	client.CloseIdleConnections()
	require.NoError(t, b.journal.WaitSettled(t.Context(), "L1"))
	b.publish(func(x *ownership.Term) { x.State, x.Reason = ownership.Uncertain, ownership.AuthorityUnreachable })
	_, err = client.Post("https://127.0.0.1:"+port+"/x", "text/plain", strings.NewReader("plan"))
	require.ErrorContains(t, err, "Locked")
}

// TestFC65_ALossCutsATunnelThatIsIdle.
func TestFC65_ALossCutsATunnelThatIsIdle(t *testing.T) {
	t.Parallel()
	_, port := secure(t)
	b := setup(t, "connect://127.0.0.1:"+port, nil)
	_, in, resp := b.connect("127.0.0.1:" + port)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	b.lose()
	_, err := in.ReadByte()
	require.Error(t, err)
	require.False(t, errors.Is(err, io.EOF), "a cut is no end in order")
	<-b.gate.Idle(b.hold.Term.Key)
}

// TestTrap19_OnlyAllowedTargetsAreDialled, however they are spelt, and wherever
// their names lead to.
//
// Proxy trap 19: Names that lead elsewhere. A forward proxy that compares host names can be bypassed by a trailing dot,
// capitals, brackets (CVE-2022-24825, CVE-2022-29188) or a name that resolves to an internal address. A CONNECT target
// is accepted in one spelling only, and exactly that is dialled. The address is checked when it is dialled. Names that
// lead to the machine itself, to link-local or to metadata addresses are refused, unless the provider's networks allow
// them.
func TestTrap19_OnlyAllowedTargetsAreDialled(t *testing.T) {
	t.Parallel()
	_, port := secure(t)
	b := setup(t, "connect://localhost:"+port, nil)
	for target, code := range map[string]gate.Code{
		"localhost:" + port: gate.CodeRouteDenied, "LOCALHOST.:" + port: gate.CodeRouteDenied, // allowed, but it leads to this machine
		"127.0.0.1:" + port: gate.CodeRouteDenied, "localhost:1": gate.CodeRouteDenied, "xlocalhost:" + port: gate.CodeRouteDenied,
		"[localhost]:" + port: gate.CodeBadRequest, "[127.0.0.1]:" + port: gate.CodeBadRequest, "127.1:" + port: gate.CodeBadRequest, "0x7f000001:" + port: gate.CodeBadRequest,
		"2130706433:" + port: gate.CodeBadRequest, "localhost": gate.CodeBadRequest, "localhost:+443": gate.CodeBadRequest, "a@localhost:" + port: gate.CodeBadRequest,
	} {
		_, _, resp := b.connect(target)
		require.Equal(t, string(code), resp.Header.Get("Forgeyard-Refusal"), target)
		require.Equal(t, code.Status(), resp.StatusCode, target)
	}
	b = setupWith(t, forward.Provider{Name: "web", URL: "connect://localhost:" + port, Networks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}, nil)
	for _, target := range []string{"localhost:", "LocalHost.:"} {
		_, _, resp := b.connect(target + port)
		require.Equal(t, http.StatusOK, resp.StatusCode, target)
	}
	b = setupWith(t, forward.Provider{Name: "web", URL: "connect://localhost:" + port, Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, nil)
	_, _, resp := b.connect("localhost:" + port)
	require.Equal(t, http.StatusForbidden, resp.StatusCode)
}

func TestOnlyCONNECTIsAnswered(t *testing.T) {
	t.Parallel()
	_, port := secure(t)
	b := setup(t, "connect://127.0.0.1:"+port, nil)
	proxy := b.forward.Addresses(b.hold.Term.Key)[forward.ProxyName]
	resp, err := (&http.Client{Transport: &http.Transport{}}).Get("http://" + proxy + "/x")
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusBadRequest, resp.StatusCode)
}

func TestTargetsAreWrittenInOneWay(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"connect://api.example.com:443": "", "connect://*.example.com:443": "", "connect://10.0.0.5:22": "", "connect://[2001:db8::1]:443": "",
		"connect://API.example.com:443": "in lower case", "connect://example.com.:443": "without a last dot", "connect://example.com": "host:port",
		"connect://*": "", "connect://*:443": "", "connect://*:0": "the port must", "connect://*.0.0.5:22": "must be a host name", "connect://a*b.com:443": "must be a host name",
	} {
		err := forward.Provider{Name: "web", URL: text}.Validate()
		if want == "" {
			require.NoError(t, err, text)
			continue
		}
		require.ErrorContains(t, err, want, text)
	}
}
