package certs_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/certs"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

func issueServer(t *testing.T) (*identity.CA, tls.Certificate) {
	t.Helper()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	addresses := []net.IP{net.IPv6loopback, net.ParseIP("fe80::1"), net.ParseIP("10.0.0.7")}
	server, err := ca.IssueServer([]string{"localhost", "*.example.com", "a.example.com"}, addresses, time.Now(), time.Hour)
	require.NoError(t, err)
	server.Leaf, err = x509.ParseCertificate(server.Certificate[0])
	require.NoError(t, err)
	return ca, server
}

func TestFindServerRoot_ReturnsTheCAOfTheServerAndNotThatOfNodes(t *testing.T) {
	t.Parallel()
	ca, server := issueServer(t)
	rotated, err := ca.Follow(time.Now())
	require.NoError(t, err)
	other, _ := issueServer(t)
	leafOnly := server
	leafOnly.Certificate = server.Certificate[:1]

	require.True(t, ca.Certificate().Equal(certs.FindServerRoot(leafOnly, rotated.Pool())))
	require.True(t, ca.Certificate().Equal(certs.FindServerRoot(server, other.Pool())))
	require.Nil(t, certs.FindServerRoot(leafOnly, other.Pool()))

	require.Equal(t, server.Certificate, certs.AppendRoot(leafOnly, ca.Certificate()).Certificate)
	require.Equal(t, server.Certificate, certs.AppendRoot(server, ca.Certificate()).Certificate)
}

func TestListRemoteHosts_LeavesOutLoopbackAndWildcards(t *testing.T) {
	t.Parallel()
	_, server := issueServer(t)
	require.Equal(t, []string{"a.example.com", "10.0.0.7"}, certs.ListRemoteHosts(server.Leaf))
}
