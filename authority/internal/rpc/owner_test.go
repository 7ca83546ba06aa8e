package rpc_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// It grants every scope, so a job of a site that is down would be a second holder there.
func TestAnAuthorityWithoutSitesIsNoOwner(t *testing.T) {
	t.Parallel()
	node := setup(t).join("node-a", "acme")
	check := func(scopes ...string) *pb.DownFrame {
		return node.roundTrip(&pb.UpFrame{Body: &pb.UpFrame_Owner{Owner: &pb.CheckOwnerRequest{Scopes: scopes}}})
	}
	for scope, why := range map[string]string{prod: "has joined no other site", "acme/*": "has joined no other site", "beta/*": "not enrolled", "*": "not enrolled"} {
		require.False(t, check(scope).GetOwner().GetOwner(), scope)
		require.Contains(t, check(scope).GetOwner().GetDetail(), why)
	}
	require.True(t, check().GetFault().GetMalformed())
	require.True(t, check("no scope").GetFault().GetMalformed())
}
