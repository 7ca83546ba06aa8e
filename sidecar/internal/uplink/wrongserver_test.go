package uplink_test

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
)

// serveHandshakes closes each connection after its handshake.
func serveHandshakes(t *testing.T, config *tls.Config) (addr string) {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = io.CopyN(io.Discard, conn, 1) // many of these handshakes fail
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestConnect_NamesTheWrongServer(t *testing.T) {
	t.Parallel()
	const (
		proxy     = "is a proxy that ends TLS"
		wrongPort = "this is not the port for sidecars"
	)
	pki := tunneltest.NewPKI(t)
	otherCA, err := identity.NewCA(time.Now(), "other.example")
	require.NoError(t, err)
	foreign, err := otherCA.IssueServer(nil, []net.IP{net.IPv4(127, 0, 0, 1)}, time.Now(), time.Hour)
	require.NoError(t, err)
	own := pki.Server
	http := []string{"h2", "http/1.1"}
	direct := []string{"forgeyard-direct/1"}

	for name, tc := range map[string]struct {
		certificate tls.Certificate
		protocols   []string
		clientAuth  tls.ClientAuthType
		maxVersion  uint16
		want        string // empty: neither advice
	}{
		"the operator API":                       {certificate: own, protocols: http, want: wrongPort},
		"an HTTP proxy":                          {certificate: foreign, protocols: http, want: proxy},
		"an untrusted proxy without ALPN":        {certificate: foreign, want: proxy},
		"a trusted proxy without ALPN":           {certificate: own, want: proxy},
		"a proxy with only TLS 1.2":              {certificate: own, maxVersion: tls.VersionTLS12, want: proxy},
		"a proxy with the ALPN name of sidecars": {certificate: own, protocols: direct, want: proxy},
		"a proxy that asks for a certificate":    {certificate: own, clientAuth: tls.RequestClientCert, want: proxy},
		"an authority with another CA":           {certificate: foreign, protocols: direct, clientAuth: tls.RequireAnyClientCert},
		"an authority that hangs up":             {certificate: own, protocols: direct, clientAuth: tls.RequireAnyClientCert},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := serveHandshakes(t, &tls.Config{
				Certificates: []tls.Certificate{tc.certificate},
				NextProtos:   tc.protocols,
				ClientAuth:   tc.clientAuth,
				MaxVersion:   tc.maxVersion,
			})

			why := receive(t, run(t, pki, newRegistrar(), addr).registrar.failures)

			require.Equal(t, tc.want == proxy, strings.Contains(why, proxy), why)
			require.Equal(t, tc.want == wrongPort, strings.Contains(why, wrongPort), why)
		})
	}
}

func TestConnect_ReportsOneTextForAnExpiredCertificateOfEachReplica(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	serveExpired := func(age time.Duration) string {
		expired, err := pki.CA.IssueServer(nil, []net.IP{net.IPv4(127, 0, 0, 1)}, time.Now().Add(-age), time.Hour)
		require.NoError(t, err)
		return serveHandshakes(t, &tls.Config{
			Certificates: []tls.Certificate{expired},
			NextProtos:   []string{"forgeyard-direct/1"},
			ClientAuth:   tls.RequireAnyClientCert,
		})
	}
	f := run(t, pki, newRegistrar(), serveExpired(2*time.Hour), serveExpired(3*time.Hour))

	first := receive(t, f.registrar.failures)
	f.clock.Advance(receive(t, f.clock.asked))

	require.Contains(t, first, "certificate has expired")
	require.Equal(t, first, receive(t, f.registrar.failures))
}
