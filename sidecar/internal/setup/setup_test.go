package setup_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/internal/setup"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/credential"
)

func issueServer(t *testing.T, address string) (*identity.CA, tls.Certificate) {
	t.Helper()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	server, err := ca.IssueServer(nil, []net.IP{net.ParseIP(address)}, time.Now(), time.Hour)
	require.NoError(t, err)
	return ca, server
}

// serveTLS serves one connection, and returns the options for it and what it receives.
func serveTLS(t *testing.T, server tls.Certificate) (setup.Options, <-chan []byte) {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", identity.ServerTLS(server, nil, false))
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	received := make(chan []byte, 1)
	go func() {
		defer close(received)
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			text, _ := io.ReadAll(conn)
			received <- text
		}
	}()
	host, port, err := net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	return setup.Options{Hosts: []string{host}, OperatorPort: port, JoinToken: "s3cret"}, received
}

func TestFetchCA_NeedsOnlyOneReplica(t *testing.T) {
	t.Parallel()
	ca, server := issueServer(t, "127.0.0.1")
	o, received := serveTLS(t, server)
	o.Hosts = []string{"127.0.0.2", "127.0.0.1"}
	fetched, failures := o.FetchCA(t.Context(), identity.Fingerprint(ca.Certificate()))
	require.Equal(t, identity.EncodeCertificates(ca.Roots()), fetched)
	require.Len(t, failures, 1)
	require.ErrorContains(t, failures[0], "127.0.0.2:")
	require.Empty(t, <-received)
}

func TestFetchCA_RejectsAServerThatTheCADoesNotVerify(t *testing.T) {
	t.Parallel()
	ca, ofOtherHost := issueServer(t, "192.0.2.7")
	_, ofOtherCA := issueServer(t, "127.0.0.1")
	withCopyOfCA := ofOtherCA
	withCopyOfCA.Certificate = [][]byte{ofOtherCA.Certificate[0], ofOtherCA.Certificate[1], ca.DER()}
	fetch := func(server tls.Certificate) error {
		o, received := serveTLS(t, server)
		fetched, failures := o.FetchCA(t.Context(), identity.Fingerprint(ca.Certificate()))
		require.Nil(t, fetched)
		require.Empty(t, <-received)
		return failures[0]
	}
	require.ErrorIs(t, fetch(ofOtherCA), setup.ErrOtherCA)
	require.ErrorAs(t, fetch(withCopyOfCA), new(x509.UnknownAuthorityError))
	require.ErrorAs(t, fetch(ofOtherHost), new(x509.HostnameError))
}

func TestWrite_ReplacesOnlyAnUneditedConfiguration(t *testing.T) {
	t.Parallel()
	first := setup.Options{
		Dir:          t.TempDir(),
		Node:         "007",
		Hosts:        []string{"a.example", "::1"},
		NodePort:     "8400",
		OperatorPort: "8401",
		Providers:    []setup.Provider{{Name: "all", URL: "connect://*"}},
		Replace:      setup.ReplaceIdentical,
	}
	require.NoError(t, setup.Write(first))
	require.NoError(t, setup.Write(first))

	second := setup.Options{Dir: first.Dir, Node: "b", Hosts: []string{"b.example"}, NodePort: "7400", OperatorPort: "7401", Replace: setup.ReplaceIdentical}
	require.ErrorIs(t, setup.Write(second), setup.ErrExists)
	second.Replace = setup.ReplaceUnedited
	require.NoError(t, setup.Write(second))

	config, err := second.RenderConfig()
	require.NoError(t, err)
	for _, edited := range []string{string(config) + "# mine\n", "", "node: [", "node: b\n"} {
		require.NoError(t, os.WriteFile(second.In(setup.ConfigFile), []byte(edited), 0o600))
		require.ErrorIs(t, setup.Write(second), setup.ErrExists)
	}
}

func TestFindFormerNode_NamesOnlyAnotherNode(t *testing.T) {
	t.Parallel()
	o := setup.Options{DataDir: t.TempDir(), Node: "runner-2"}
	require.Empty(t, o.FindFormerNode())

	ca, _ := issueServer(t, "127.0.0.1")
	_, request, err := identity.NewNodeKey("runner-1")
	require.NoError(t, err)
	chain, err := ca.IssueNode(request, identity.Node{Name: "runner-1", Tenants: []string{"acme"}}, time.Now(), time.Hour)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(credential.CertificatePath(o.DataDir), identity.EncodeCertificates(chain), 0o600))
	require.Equal(t, "runner-1", o.FindFormerNode())

	o.Node = "runner-1"
	require.Empty(t, o.FindFormerNode())
}
