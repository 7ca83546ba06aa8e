package wrap

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// twoLeases is a sidecar at which the leases L1 and L2 have each left a write.
type twoLeases struct{ pb.LocalServiceClient }

func (twoLeases) Effects(_ context.Context, r *pb.EffectsRequest, _ ...grpc.CallOption) (*pb.EffectsResponse, error) {
	return &pb.EffectsResponse{Effects: []*pb.Effect{
		{Id: "E1", Lease: "L1", Scope: r.GetScope(), State: r.GetState(), Provider: "plans", Operation: "POST /other", Status: 503},
		{Id: "E2", Lease: "L2", Scope: r.GetScope(), State: r.GetState(), Provider: "plans", Operation: "POST /rollouts", Status: 202},
	}}, nil
}

func TestDescribeUnknownOutcomes_NamesTheWriteOfTheLease(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	left := ReadUnknownEffects(t.Context(), twoLeases{}, prod, "L2")
	const want = prod + ": POST /rollouts at plans got 202, so it may still be running. Check what was applied. `forgeyard explain SCOPE` shows whether this blocks the scope, and until when"
	require.Equal(t, want, DescribeUnknownOutcomes(prod, 1, left, false))
	require.Contains(t, DescribeUnknownOutcomes(prod, 3, left, false), "(1 of 3 unknown outcomes)")
	require.Contains(t, DescribeUnknownOutcomes(prod, 1, left, true), "does not block the scope")
	require.Contains(t, DescribeUnknownOutcomes(prod, 1, nil, false), "unknown outcomes: 1")
}
