package authority

import (
	"context"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// callUntilSuccess retries a call as the administrator, because a site that has just started rejects it.
func callUntilSuccess[Q, R any](s *testSite, call func(context.Context, Q, ...grpc.CallOption) (R, error), request Q) (response R) {
	s.t.Helper()
	eventually(s.t, func(t require.TestingT) {
		var err error
		response, err = call(s.admin, request)
		require.NoError(t, err)
	})
	return response
}

func TestI7_ARetryGetsTheFirstJoinTokenAfterARestart(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		s := newTestSite(t, kind, "").start()
		request := &pb.CreateJoinTokenRequest{CommandId: new(ulid.Make().String()), Tenants: []string{"acme"}}
		first := callUntilSuccess(s, s.scopes.CreateJoinToken, request)
		callUntilSuccess(s, s.scopes.RevokeJoinToken, &pb.RevokeJoinTokenRequest{Fingerprint: first.GetFingerprint()})
		s.start()
		require.Equal(t, first.GetToken(), callUntilSuccess(s, s.scopes.CreateJoinToken, request).GetToken())
		require.Empty(t, callUntilSuccess(s, s.scopes.ListJoinTokens, &pb.ListJoinTokensRequest{}).GetTokens(), "it stays revoked")
	})
}

func TestI7_ALateRetryUndoesNoLaterDecision(t *testing.T) {
	onBothStores(t, func(t *testing.T, kind string) {
		east, west := newTestSite(t, kind, "east").start(), newTestSite(t, kind, "west").start()
		revoke := &pb.RevokeNodeRequest{Node: "runner-7", Reason: "stolen"}
		restore := &pb.RestoreNodeRequest{CommandId: new(ulid.Make().String()), Node: "runner-7", Reason: "found"}
		for range 2 {
			callUntilSuccess(east, east.scopes.RevokeNode, revoke)
			callUntilSuccess(east, east.scopes.RestoreNode, restore)
		}
		require.Equal(t, "revoked", callUntilSuccess(east, east.scopes.ListNodes, &pb.ListNodesRequest{}).GetNodes()[0].GetState())

		add, remove := west.introduction(), &pb.RemoveSiteRequest{CommandId: new(ulid.Make().String()), Name: "west"}
		add.CommandId = new(ulid.Make().String())
		added := callUntilSuccess(east, east.AddSite, add)
		callUntilSuccess(east, east.RemoveSite, remove)
		require.True(t, proto.Equal(added, callUntilSuccess(east, east.AddSite, add)))
		require.Empty(t, east.sites(t).GetSites())
		callUntilSuccess(east, east.RemoveSite, remove)
	})
}

func TestI7_ARetriedHandoverGetsItsFirstResponse(t *testing.T) {
	t.Parallel()
	east, west := pair(t, StoreSQLite)
	request := &pb.HandOverRequest{CommandId: new(ulid.Make().String()), Pattern: "acme/*", Site: "west", Reason: "maintenance"}
	first := callUntilSuccess(east, east.HandOver, request)
	west.awaitServing()
	west.moveAcme(east)
	require.True(t, proto.Equal(first, callUntilSuccess(east, east.HandOver, request)))
	require.Empty(t, east.acme(t).GetHandoverTo())
	require.Equal(t, "east", east.acme(t).GetSite())
}
