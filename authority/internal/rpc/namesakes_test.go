package rpc_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	acmesScope     = "acme/environment:prod"
	umbrellasScope = "umbrella/environment:prod"
)

// joinNamesakes are two machines of two tenants that have the same name.
func (b *bench) joinNamesakes() (acmes, umbrellas *sidecar) {
	b.t.Helper()
	acmes, umbrellas = b.join("build-1", "acme"), b.join("build-1", "umbrella")
	b.advanceClock(ttl+lockDelay+2*time.Second, acmes, umbrellas) // the pause at the start
	return acmes, umbrellas
}

func TestTwoTenantsHaveNodesOfOneNameSideBySide(t *testing.T) {
	t.Parallel()
	b := setup(t)
	acmes, umbrellas := b.joinNamesakes()
	acmes.hold(acmesScope)
	umbrellas.hold(umbrellasScope)
	require.Equal(t, "renewed", acmes.beat().GetCode())
	require.Equal(t, "renewed", umbrellas.beat().GetCode())
	acmes.report.Holds = []*pb.Hold{{Lease: acmes.fetch().GetLeases()[0].GetId(), InFlight: 3}}

	x, err := b.as("acme-admin").ExplainScope(t.Context(), &pb.ExplainScopeRequest{Scope: acmesScope})
	require.NoError(t, err)
	require.Len(t, x.GetHolds(), 1, "its own node is asked, not the namesake")
	require.EqualValues(t, 3, x.GetHolds()[0].GetInFlight())
	list, err := b.as("admin").ListNodes(t.Context(), &pb.ListNodesRequest{})
	require.NoError(t, err)
	require.Len(t, list.GetNodes(), 2)
	for i, tenant := range []string{"acme", "umbrella"} {
		n := list.GetNodes()[i]
		require.Equal(t, "build-1", n.GetName())
		require.Equal(t, []string{tenant}, n.GetTenants())
		require.True(t, n.GetConnected())
		require.EqualValues(t, 1, n.GetLeases())
	}
}

// Promise: A tenant cannot see, name or acquire the scopes of another tenant.
// Limit: Anybody with a join token can enrol a node under the name of another node of the same tenants, unless the
// token is bound to other names or a join rule reserves that name. The audit log shows it.
func TestI10_NoTenantDecidesAboutTheNodeOfAnother(t *testing.T) {
	t.Parallel()
	b := setup(t)
	acmes, umbrellas := b.joinNamesakes()
	acmes.hold(acmesScope)
	umbrellas.hold(umbrellasScope)
	got, err := b.as("acme-admin").RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "build-1", Reason: "stolen"})
	require.NoError(t, err, "the other tenant's node is not theirs")
	require.EqualValues(t, 1, got.GetLeases())
	require.NoError(t, b.chores.Sweep(t.Context()))
	<-acmes.tunnel.Done()
	require.Equal(t, "renewed", umbrellas.beat().GetCode())
	require.Len(t, umbrellas.fetch().GetLeases(), 1)
	acmes.dial(b, []string{"acme"})
	require.Equal(t, "node-revoked", acmes.register().GetReason())
	umbrellas.dial(b, []string{"umbrella"})
	require.NotEqual(t, "node-revoked", umbrellas.register().GetReason())
}

func TestANameOfSeveralNodesNeedsATenant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, umbrellas := b.joinNamesakes()
	admin := b.as("admin")
	_, err := admin.RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "build-1", Reason: "stolen"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.ErrorContains(t, err, `node "build-1": is the name of several nodes, of the tenants acme; umbrella: say which with tenant`)
	_, err = admin.RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "build-1", Tenants: []string{"initech"}, Reason: "stolen"})
	require.Equal(t, codes.NotFound, status.Code(err))
	_, err = admin.RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "build-1", Tenants: []string{"umbrella"}, Reason: "stolen"})
	require.NoError(t, err)
	require.Equal(t, "node-revoked", umbrellas.beat().GetReason(), "%v", umbrellas.session)
	_, err = admin.RestoreNode(t.Context(), &pb.RestoreNodeRequest{Node: "build-1", Tenants: []string{"umbrella"}, Reason: "found"})
	require.NoError(t, err)
	umbrellas.dial(b, []string{"umbrella"})
	require.Equal(t, "registered", umbrellas.register().GetCode())
	_, err = admin.RemoveNode(t.Context(), &pb.RemoveNodeRequest{Node: "build-1", Tenants: []string{"acme"}, Reason: "scrapped"})
	require.ErrorContains(t, err, "has a live session")
}

func TestAnExistingNameIsEnrolledForItsOwnTenantsOnly(t *testing.T) {
	t.Parallel()
	b := setup(t)
	admin := b.as("admin")
	token := func(tenants ...string) string {
		made, err := admin.CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Tenants: tenants})
		require.NoError(t, err)
		return made.GetToken()
	}
	_, csr, err := identity.NewNodeKey("shared-1")
	require.NoError(t, err)
	_, err = b.enrol(token("umbrella", "acme"), "shared-1", csr)
	require.NoError(t, err)
	taken := token("acme")
	_, err = b.enrol(taken, "shared-1", csr)
	require.Equal(t, codes.AlreadyExists, status.Code(err))
	require.ErrorContains(t, err, "node shared-1 has other tenants than this token")
	_, err = b.enrol(taken, "shared-2", csr)
	require.NoError(t, err, "the token was not spent")
	_, err = b.enrol(token("acme", "umbrella"), "shared-1", csr)
	require.NoError(t, err, "the same tenants in another order")
	_, err = b.enrol(token("initech"), "shared-1", csr)
	require.NoError(t, err, "another tenant's node")
	_, err = b.as("acme-admin").RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "shared-1", Reason: "x"})
	require.Equal(t, codes.NotFound, status.Code(err), "this person does not see all of its tenants")

	_, err = admin.RemoveNode(t.Context(), &pb.RemoveNodeRequest{Node: "shared-1", Tenants: []string{"acme"}, Reason: "acme's alone"})
	require.NoError(t, err)
	_, err = b.enrol(token("acme"), "shared-1", csr)
	require.NoError(t, err, "the former one is gone")
}

// A machine can have certificates for other tenants than those that it came with last.
func TestAnOlderCertificateForOtherTenantsGetsAroundNoRevocation(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("build-1", "acme", "umbrella")
	_, err := b.as("admin").RevokeNode(t.Context(), &pb.RevokeNodeRequest{Node: "build-1", Reason: "stolen"})
	require.NoError(t, err)
	require.Equal(t, "node-revoked", b.connect("build-1", "acme").register().GetReason())
	require.Equal(t, "registered", b.connect("build-1", "initech").register().GetCode(), "it shares no tenant")
}

func TestARemovalOfAnUnknownNodeSaysSo(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, who := range []string{"admin", "acme-admin"} {
		_, err := b.as(who).RemoveNode(t.Context(), &pb.RemoveNodeRequest{Node: "node-zz", Reason: "scrapped"})
		require.Equal(t, codes.NotFound, status.Code(err), who)
		_, err = b.as(who).RestoreNode(t.Context(), &pb.RestoreNodeRequest{Node: "node-zz", Reason: "found"})
		require.Equal(t, codes.NotFound, status.Code(err), who)
	}
}

func TestANodeHearsNothingOfItsNamesakesLeases(t *testing.T) {
	t.Parallel()
	b := setup(t)
	acmes, umbrellas := b.joinNamesakes()
	held := acmes.hold(acmesScope)
	acmes.tunnel.Close()
	b.advanceClock(2*ttl+lockDelay, umbrellas)
	x, err := b.as("admin").GetEvidence(t.Context(), &pb.GetEvidenceRequest{Scope: acmesScope})
	require.NoError(t, err)
	require.Len(t, x.GetEvidence().GetUnsettled(), 1)
	require.Empty(t, umbrellas.fetch().GetOwed())
	stray := effectUnder(held, "started")
	got := umbrellas.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Heartbeat{Heartbeat: &pb.Heartbeat{
		Session: umbrellas.session,
		Nonce:   umbrellas.nonce,
		Effects: []*pb.Effect{stray},
	}}})
	require.Equal(t, "renewed", got.GetHeartbeat().GetCode())
	x, err = b.as("admin").GetEvidence(t.Context(), &pb.GetEvidenceRequest{Scope: acmesScope})
	require.NoError(t, err)
	require.Empty(t, x.GetEvidence().GetEffects(), "it speaks for its own tenants only")
}
