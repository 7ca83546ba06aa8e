package uplink_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestASignedTokenIsAskedForByLeaseAndEpoch(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	r.signToken = func(l *pb.LeaseRef) (*pb.VouchResponse, error) {
		if l.GetLease() == "in an outage" {
			return nil, status.Error(codes.Unavailable, "the store does not respond")
		}
		if l.GetScope() != "acme/environment:prod" || l.GetLease() != "L1" || l.GetEpoch() != 42 {
			return nil, status.Error(codes.NotFound, "this node has no such live lease")
		}
		return &pb.VouchResponse{Token: "signed", ValidFor: durationpb.New(time.Hour)}, nil
	}
	f := run(t, pki, newRegistrar(), r.addr)
	f.connected(r.register(t, "s1"))
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	token, valid, err := f.SignToken(t.Context(), ownership.Term{Scope: s, Lease: "L1", Epoch: 42})
	require.NoError(t, err)
	require.Equal(t, "signed", token)
	require.Equal(t, time.Hour, valid)
	_, _, err = f.SignToken(t.Context(), ownership.Term{Scope: s, Lease: "L1", Epoch: 41})
	require.ErrorContains(t, err, "no such live lease")
	require.NotErrorIs(t, err, keeper.ErrUnreachable)
	_, _, err = f.SignToken(t.Context(), ownership.Term{Scope: s, Lease: "in an outage", Epoch: 42})
	require.ErrorIs(t, err, keeper.ErrUnreachable, "a write waits for this")
}
