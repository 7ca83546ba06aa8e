package proxy_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// newInterceptedClient returns a client that trusts the CA of this machine, and has the hold's address
// as its HTTPS_PROXY.
func (b *bench) newInterceptedClient(provider string, http2 bool) *http.Client {
	b.t.Helper()
	b.publishHold(func(x *ownership.Term) { x.UID = uint32(os.Getuid()) })
	ca, err := intercept.Open(filepath.Join(b.t.TempDir(), "ca.pem"), []string{"127.0.0.1"}, clock.System())
	require.NoError(b.t, err)
	f, err := forward.New(forward.Config{
		Deliveries: b.deliveries,
		Node:       "n1",
		Providers:  []forward.Provider{{Name: "p", URL: "connect://" + provider, Take: b.proxy.InterceptHandler("p", ca.TLS("127.0.0.1"))}},
		Gate:       b.gate,
		Journal:    b.journal,
		Clock:      clock.System(),
		Log:        zap.NewNop(),
		Registerer: prometheus.NewRegistry(),
		TTL:        15 * time.Second,
		Dir:        b.t.TempDir(),
	})
	require.NoError(b.t, err)
	go f.Serve(b.t.Context())
	own := &url.URL{Scheme: "http", Host: f.Addresses(b.hold.Term.Key)[forward.ProxyName]}
	roots := x509.NewCertPool()
	require.True(b.t, roots.AppendCertsFromPEM(ca.Certificate()))
	t := &http.Transport{
		Proxy:             func(*http.Request) (*url.URL, error) { return own, nil },
		TLSClientConfig:   &tls.Config{RootCAs: roots},
		ForceAttemptHTTP2: http2,
	}
	b.t.Cleanup(t.CloseIdleConnections)
	return &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// TestAClientWithoutABaseURLIsReadAndFenced: each of its requests is one effect,
// with the route that it has, as if it had called the base URL.
func TestAClientWithoutABaseURLIsReadAndFenced(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		tokens := make(chan string, 8)
		srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			tokens <- r.Header.Get(proxy.HeaderToken)
			w.Header().Set("Location", "https://"+r.Host+"/next")
			io.Copy(w, r.Body)
		}))
		t.Cleanup(srv.Close)
		roots := x509.NewCertPool()
		roots.AddCert(srv.Certificate())
		provider := srv.Listener.Addr().String()
		b := setup(t, provider, options{roots: roots})
		client := b.newInterceptedClient(provider, http2)
		resp, err := client.Post("https://"+provider+"/plans", "text/plain", strings.NewReader("plan"))
		require.NoError(t, err)
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		resp.Body.Close()
		require.Equal(t, "plan", string(text))
		require.Equal(t, map[bool]int{false: 1, true: 2}[http2], resp.ProtoMajor)
		require.Equal(t, "https://"+provider+"/next", resp.Header.Get("Location"), "it comes the same way")
		require.Equal(t, "42", <-tokens)
		e := b.awaitOutcome()
		require.Equal(t, "POST /plans", e.Operation)
		require.Equal(t, effect.Succeeded, e.State)

		b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired })
		resp, err = client.Post("https://"+provider+"/plans", "text/plain", strings.NewReader("plan"))
		require.NoError(t, err, "the connection is there still")
		text, err = io.ReadAll(resp.Body)
		require.NoError(t, err)
		resp.Body.Close()
		b.requireRefusal(resp, string(text), "lost")
		require.Empty(t, tokens)
	}
}

// TestTrap18_AConnectionToOneHostIsForNoOther (domain fronting).
func TestTrap18_AConnectionToOneHostIsForNoOther(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	client := b.newInterceptedClient(up.addr, false)
	for _, host := range []string{"other.example.com", "127.0.0.1"} {
		_, port, err := net.SplitHostPort(up.addr)
		require.NoError(t, err)
		req, err := http.NewRequestWithContext(t.Context(), "POST", "https://127.0.0.1:"+port+"/x", nil)
		require.NoError(t, err)
		req.Host = host
		resp, err := client.Do(req)
		require.NoError(t, err)
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		resp.Body.Close()
		b.requireRefusal(resp, string(text), "bad-request")
	}
	up.requireNoRequest(t)
}
