package rpc_test

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/auth/join/jointest"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// allowDeployers adds a rule for the nodes deploy-* of acme, and returns a token that it accepts.
func (b *bench) allowDeployers() string {
	key := jointest.NewKey(b.t, "one")
	b.joinRules.Replace([]join.Rule{{
		KeysFile:        key.WriteSet(),
		Audience:        "forgeyard",
		Claims:          map[string]string{"sub": "deployer"},
		Tenants:         []string{"acme"},
		Nodes:           []string{"deploy-*"},
		CertificateLife: time.Hour,
	}})
	return key.Sign(map[string]any{"iss": "https://ci.example.com", "sub": "deployer", "aud": "forgeyard", "exp": b.clock.Now().Add(time.Hour).Unix()})
}

func (b *bench) enrolAs(token, name string) error {
	_, csr, err := identity.NewNodeKey(name)
	require.NoError(b.t, err)
	_, err = b.enrol(token, name, csr)
	return err
}

func TestAnIdentityTokenGetsAShortCertificateThatDoesNotRenewItself(t *testing.T) {
	t.Parallel()
	b := setup(t)
	token := b.allowDeployers()
	key, csr, err := identity.NewNodeKey("deploy-1")
	require.NoError(t, err)
	chain, err := b.enrol(token, "deploy-1", csr)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(chain[0])
	require.NoError(t, err)
	require.Equal(t, time.Hour, leaf.NotAfter.Sub(b.clock.Now()))
	s := b.sidecar("deploy-1")
	s.connectWithCert(b, chain, key)
	require.Equal(t, "registered", s.register().GetCode())
	_, err = s.renew("deploy-1")
	require.Equal(t, codes.PermissionDenied, status.Code(err))
	require.ErrorContains(t, err, "needs a fresh one for each certificate")

	audit, err := b.as("admin").ListAudit(t.Context(), &pb.ListAuditRequest{})
	require.NoError(t, err)
	require.Equal(t, "identity:deployer", audit.GetEntries()[0].GetActor())
	require.Equal(t, `for acme by join[0], issuer "https://ci.example.com", subject "deployer"`, audit.GetEntries()[0].GetReason())

	require.NoError(t, b.enrolAs(token, "deploy-1"), "a renewal")
	_, err = b.as("admin").RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "deploy-1", Reason: "stolen"})
	require.NoError(t, err)
	require.ErrorContains(t, b.enrolAs(token, "deploy-1"), "node-revoked")
	b.joinRules.Replace(nil)
	require.ErrorContains(t, b.enrolAs(token, "deploy-2"), "has no rule for identity tokens")
}

func TestNoJoinTokenTakesANameThatARuleReserves(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.allowDeployers()
	create := func(nodes []string, tenants ...string) string {
		made, err := b.as("admin").CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Tenants: tenants, Nodes: nodes})
		require.NoError(t, err)
		return made.GetToken()
	}
	plain := create(nil, "acme")
	for _, token := range []string{plain, create(nil, "acme", "umbrella"), create([]string{"deploy-1"}, "acme")} {
		err := b.enrolAs(token, "deploy-1")
		require.Equal(t, codes.PermissionDenied, status.Code(err))
		require.ErrorContains(t, err, "join[0].nodes reserves the node name deploy-1")
	}
	require.NoError(t, b.enrolAs(plain, "runner-1"), "the token was not spent")
	require.NoError(t, b.enrolAs(create(nil, "umbrella"), "deploy-1"), "a node of another tenant is another node")
	require.ErrorContains(t, b.enrolAs("guess", "deploy-1"), "join token unknown", "a stranger learns nothing about the rules")
}

func TestAJoinTokenIsBoundToItsNodeNames(t *testing.T) {
	t.Parallel()
	b := setup(t)
	admin := b.as("admin")
	_, err := admin.CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Tenants: []string{"acme"}, Nodes: []string{"lab-1,*"}})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	made, err := admin.CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Tenants: []string{"acme"}, Nodes: []string{"lab-*"}, Uses: 1})
	require.NoError(t, err)
	audit, err := admin.ListAudit(t.Context(), &pb.ListAuditRequest{})
	require.NoError(t, err)
	require.Contains(t, audit.GetEntries()[0].GetReason(), "for the nodes lab-*")
	require.ErrorContains(t, b.enrolAs(made.GetToken(), "deploy-1"), "allows the node names lab-*, not deploy-1")
	secret, _, _ := strings.Cut(made.GetToken(), ".")
	require.ErrorContains(t, b.enrolAs(secret, "deploy-1"), "join token unknown")
	require.NoError(t, b.enrolAs(made.GetToken(), "lab-1"))
	require.ErrorContains(t, b.enrolAs(made.GetToken(), "lab-2"), "forgeyard token create")
}
