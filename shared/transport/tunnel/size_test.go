package tunnel_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/tunnel"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
)

// A set is one message. A node that cannot read it loses all its leases.
func TestTheLargestSetOfANodePasses(t *testing.T) {
	t.Parallel()
	const leases = 20000
	name := strings.Repeat("n", lease.MaxName)
	longest := &pb.Lease{
		Scope:        "acme/environment:" + strings.Repeat("s", scope.MaxName),
		Holder:       &pb.Holder{Kind: "deployment", Id: name},
		Node:         name,
		Lineage:      name,
		SupersededBy: name,
		EndedBy:      name,
		EndDetail:    strings.Repeat("d", lease.MaxReason),
	}
	pair := tunneltest.Connect(t, tunneltest.NewPKI(t), node, tunnel.Options{}, nil)
	srv := grpc.NewServer(append(tunnel.ServerOptions(), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		return s.SendMsg(&pb.LeaseSet{Leases: slices.Repeat([]*pb.Lease{longest}, leases)})
	}))...)
	go srv.Serve(pair.Accepted.Listener())
	t.Cleanup(srv.Stop)
	cc, err := pair.Dialled.ClientConn()
	require.NoError(t, err)
	t.Cleanup(func() { cc.Close() })

	var set pb.LeaseSet
	require.NoError(t, cc.Invoke(t.Context(), "/authority/FetchSet", &pb.FetchSet{}, &set))
	require.Equal(t, leases, len(set.GetLeases()))
}
