package proxy_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
)

// tlsProvider closes each connection after one response, which is "resumed" or "full".
type tlsProvider struct {
	addr     string
	served   atomic.Pointer[tls.Certificate]
	receipts atomic.Int64
}

func startTLSProvider(t *testing.T, config *tls.Config) *tlsProvider {
	p := &tlsProvider{}
	p.served.Store(newSelfSigned(t, "127.0.0.1", time.Hour))
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.receipts.Add(1)
		w.Header().Set("Connection", "close")
		fmt.Fprint(w, map[bool]string{true: "resumed", false: "full"}[r.TLS.DidResume])
	}))
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.served.Load(), nil }
	srv.Listener, srv.Config.ErrorLog = tls.NewListener(srv.Listener, config), log.New(io.Discard, "", 0)
	srv.Start()
	t.Cleanup(srv.Close)
	p.addr = srv.Listener.Addr().String()
	return p
}

// trustInFile writes the certificate that is served now to a ca_file.
func (p *tlsProvider) trustInFile(t *testing.T, file string) options {
	require.NoError(t, identity.WriteRoots(file, p.served.Load().Certificate))
	roots, err := identity.LoadPool(file)
	require.NoError(t, err)
	return options{roots: roots, caFile: file}
}

// requestsOfEachTransport are a mutation, a simple read and a read with a body.
var requestsOfEachTransport = [][2]string{{http.MethodPost, "plan"}, {http.MethodGet, ""}, {http.MethodGet, "a body"}}

func (b *bench) requireHandshake(request [2]string, want string) {
	b.t.Helper()
	_, text := b.sendRequest(request[0], "/", request[1])
	require.Equal(b.t, want, text, request)
}

func TestTLSSessionsAreResumed(t *testing.T) {
	t.Parallel()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		up := startTLSProvider(t, &tls.Config{MaxVersion: version})
		withFile := up.trustInFile(t, filepath.Join(t.TempDir(), "ca.pem"))
		for _, o := range []options{withFile, {roots: withFile.roots}} {
			b := setup(t, up.addr, o)
			b.requireHandshake(requestsOfEachTransport[0], "full")
			for _, request := range requestsOfEachTransport {
				b.requireHandshake(request, "resumed")
			}
		}
	}
}

func TestGRPCCallsResumeTLSSessions(t *testing.T) {
	t.Parallel()
	cert, roots := newLoopbackCertificate(t)
	resumed := make(chan bool, 2)
	up := startGRPCProvider(t, grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates:     []tls.Certificate{cert},
		VerifyConnection: func(s tls.ConnectionState) error { resumed <- s.DidResume; return nil },
	})))
	c := setup(t, up.addr, options{roots: roots}).dialGRPC(false)
	for _, want := range []bool{false, true} {
		_, err := c.UnaryCall(t.Context(), &testpb.SimpleRequest{})
		require.NoError(t, err)
		require.Equal(t, want, <-resumed)
	}
}

// The server keeps its ticket key throughout, so it would resume every session.
func TestAResumedSessionNeedsATrustedCertificate(t *testing.T) {
	t.Parallel()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		up := startTLSProvider(t, &tls.Config{MaxVersion: version})
		file := filepath.Join(t.TempDir(), "ca.pem")
		b := setup(t, up.addr, up.trustInFile(t, file))
		b.requireHandshake(requestsOfEachTransport[0], "full")
		for _, request := range requestsOfEachTransport {
			up.served.Store(newSelfSigned(t, "127.0.0.1", time.Hour))
			up.trustInFile(t, file)
			b.requireHandshake(request, "full") // no request fails at a rotation
			b.requireHandshake(request, "resumed")
		}
		before := up.receipts.Load()
		require.NoError(t, identity.WriteRoots(file, newSelfSigned(t, "127.0.0.1", time.Hour).Certificate))
		resp, text := b.sendRequest(http.MethodPost, "/", "plan")
		b.requireRefusal(resp, text, "provider-unreachable")
		require.Contains(t, text, "certificate")
		require.Equal(t, before, up.receipts.Load())
	}
}

func TestAProviderThatFailsToResumeGetsEachRequestOnce(t *testing.T) {
	t.Parallel()
	up := startTLSProvider(t, &tls.Config{UnwrapSession: func([]byte, tls.ConnectionState) (*tls.SessionState, error) {
		return nil, errors.New("cannot resume")
	}})
	b := setup(t, up.addr, up.trustInFile(t, filepath.Join(t.TempDir(), "ca.pem")))
	b.requireHandshake(requestsOfEachTransport[0], "full")
	for _, request := range requestsOfEachTransport {
		b.requireHandshake(request, "full")
	}
	require.EqualValues(t, 1+len(requestsOfEachTransport), up.receipts.Load())
}

func TestProvidersOnOneHostShareNoSession(t *testing.T) {
	t.Parallel()
	up := startTLSProvider(t, &tls.Config{})
	o := up.trustInFile(t, filepath.Join(t.TempDir(), "ca.pem"))
	address := &url.URL{Scheme: "https", Host: up.addr}
	o.more = []proxy.Provider{{Name: "p-same", URL: address, Roots: o.roots}, {Name: "p-distrusting", URL: address, Roots: x509.NewCertPool()}}
	b := setup(t, up.addr, o)
	b.requireHandshake(requestsOfEachTransport[0], "full")
	_, text := b.sendRequest(http.MethodPost, "-same/", "plan") // the path continues the name "p"
	require.Equal(t, "full", text)
	resp, text := b.sendRequest(http.MethodPost, "-distrusting/", "plan")
	b.requireRefusal(resp, text, "provider-unreachable")
	b.requireHandshake(requestsOfEachTransport[0], "resumed")
}
