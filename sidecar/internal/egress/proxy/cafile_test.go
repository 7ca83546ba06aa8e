package proxy_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// newSelfSigned returns a certificate for an address, which is its own CA.
func newSelfSigned(t *testing.T, address string, validFor time.Duration) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(validFor),
		IPAddresses:  []net.IP{net.ParseIP(address)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func TestEachConnectionTrustsThePresentCAFile(t *testing.T) {
	t.Parallel()
	var served atomic.Pointer[tls.Certificate]
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }))
	srv.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{Certificates: []tls.Certificate{*served.Load()}, SessionTicketsDisabled: true}, nil
	}}
	srv.StartTLS()
	t.Cleanup(srv.Close)
	file := filepath.Join(t.TempDir(), "ca.pem")
	trust := func(c *tls.Certificate) { require.NoError(t, identity.WriteRoots(file, c.Certificate)) }
	old, next := newSelfSigned(t, "127.0.0.1", time.Hour), newSelfSigned(t, "127.0.0.1", time.Hour)
	trust(old)
	roots, err := identity.LoadPool(file)
	require.NoError(t, err)
	b := setup(t, srv.Listener.Addr().String(), options{roots: roots, caFile: file})
	requireAccepted := func(c *tls.Certificate, accepted bool, why string) {
		t.Helper()
		served.Store(c)
		for _, request := range requestsOfEachTransport {
			resp, text := b.sendRequest(request[0], "/", request[1])
			require.Equal(t, accepted, resp.StatusCode == http.StatusOK, "%s: %v: %s", why, request, text)
			if !accepted {
				require.Contains(t, text, "certificate", why)
			}
		}
	}
	requireAccepted(old, true, "the first CA")
	requireAccepted(next, false, "a CA that is not in the file")
	trust(next)
	requireAccepted(next, true, "the new CA")
	requireAccepted(old, false, "a CA that was removed")

	require.NoError(t, os.WriteFile(file, nil, 0o600))
	requireAccepted(next, true, "an empty file")
	require.NoError(t, os.Remove(file))
	requireAccepted(next, true, "no file")
	requireAccepted(old, false, "no file")
	require.Equal(t, 1, b.logs.FilterMessageSnippet("ca_file of a provider cannot be used").Len())

	for why, c := range map[string]*tls.Certificate{"another host": newSelfSigned(t, "127.0.0.2", time.Hour), "expired": newSelfSigned(t, "127.0.0.1", -time.Minute)} {
		trust(c)
		requireAccepted(c, false, why)
	}
}
