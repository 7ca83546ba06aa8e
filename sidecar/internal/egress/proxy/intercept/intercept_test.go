package intercept_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/intercept"
)

// readCAKeyPair reads CA certificate and key, as a thief of the file would.
func readCAKeyPair(t *testing.T, file string) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	cert, rest := pem.Decode(text)
	key, _ := pem.Decode(rest)
	ca, err := x509.ParseCertificate(cert.Bytes)
	require.NoError(t, err)
	private, err := x509.ParseECPrivateKey(key.Bytes)
	require.NoError(t, err)
	return ca, private
}

// TestTheCAIsGoodForItsHostsAlone, whoever has its key.
func TestTheCAIsGoodForItsHostsAlone(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		hosts     []string
		good, bad []string
	}{
		{[]string{"api.example.com"}, []string{"api.example.com"}, []string{"example.com", "bank.example.org", "10.0.0.1", "::1"}},
		{[]string{"10.0.0.1"}, []string{"10.0.0.1"}, []string{"10.0.0.2", "api.example.com"}},
	} {
		file := filepath.Join(t.TempDir(), "ca.pem")
		_, err := intercept.Open(file, c.hosts, clock.System())
		require.NoError(t, err)
		info, err := os.Stat(file)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
		ca, key := readCAKeyPair(t, file)
		roots := x509.NewCertPool()
		roots.AddCert(ca)
		for i, host := range append(c.good, c.bad...) {
			leaf := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: ca.NotBefore, NotAfter: ca.NotAfter, DNSNames: []string{host}}
			if ip := net.ParseIP(host); ip != nil {
				leaf.DNSNames, leaf.IPAddresses = nil, []net.IP{ip}
			}
			own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			require.NoError(t, err)
			der, err := x509.CreateCertificate(rand.Reader, leaf, ca, own.Public(), key)
			require.NoError(t, err)
			cert, err := x509.ParseCertificate(der)
			require.NoError(t, err)
			_, err = cert.Verify(x509.VerifyOptions{Roots: roots})
			require.Equal(t, i < len(c.good), err == nil, "%s with a CA for %v: %v", host, c.hosts, err)
		}
	}
}

func TestTheCAOutlivesARestart(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "ca.pem")
	first, err := intercept.Open(file, []string{"a.test", "api.shop.test", "b.test"}, clock.System())
	require.NoError(t, err)
	again, err := intercept.Open(file, []string{"b.test", "a.test", "api.shop.test", "a.test"}, clock.System())
	require.NoError(t, err)
	require.Equal(t, first.Certificate(), again.Certificate())
	other, err := intercept.Open(file, []string{"a.test"}, clock.System())
	require.NoError(t, err)
	require.NotEqual(t, first.Certificate(), other.Certificate(), "it is for other hosts")
	require.NoError(t, os.WriteFile(file, []byte("damaged"), 0o600))
	_, err = intercept.Open(file, []string{"a.test"}, clock.System())
	require.NoError(t, err)
}

func TestAClientThatTrustsTheCAConnects(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, err := intercept.Open(filepath.Join(dir, "ca.pem"), []string{"a.test"}, clock.System())
	require.NoError(t, err)
	public := filepath.Join(dir, "public.pem")
	require.NoError(t, intercept.Publish(public, a.Certificate()))
	text, err := os.ReadFile(public)
	require.NoError(t, err)
	require.NotContains(t, string(text), "PRIVATE")
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(text))
	var serials []string
	for range 2 {
		here, there := net.Pipe()
		require.NoError(t, there.SetDeadline(time.Now().Add(time.Minute)))
		go tls.Server(here, a.TLS("a.test")).Handshake()
		c := tls.Client(there, &tls.Config{RootCAs: roots, ServerName: "a.test"})
		require.NoError(t, c.Handshake())
		require.Contains(t, c.ConnectionState().PeerCertificates[0].Subject.CommonName, " ", "OpenSSL takes a plain name for a host")
		serials = append(serials, c.ConnectionState().PeerCertificates[0].SerialNumber.String())
	}
	require.Equal(t, serials[0], serials[1], "one certificate for a host")
}

// Debian's git uses GnuTLS.
func TestTLS_GivesAnAddressNoCommonName(t *testing.T) {
	t.Parallel()
	a, err := intercept.Open(filepath.Join(t.TempDir(), "ca.pem"), []string{"192.0.2.1"}, clock.System())
	require.NoError(t, err)
	cert, err := a.TLS("192.0.2.1").GetCertificate(nil)
	require.NoError(t, err)
	require.Empty(t, cert.Leaf.Subject.CommonName, "GnuTLS holds it against the constraints on DNS names")
}
