package operator

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestFormatScopeState_NamesAResetAndTheQueueOfDevices(t *testing.T) {
	t.Parallel()
	waiting := &pb.ExplainScopeResponse{Scope: "acme/device:a1", State: "blocked-for-reconciliation", Epoch: 8, Resetting: true}
	require.Equal(t, "acme/device:a1 waits for its reset (epoch 8)", formatScopeState(waiting))
	queue := &pb.ExplainScopeResponse{Scope: "acme/device:@any", State: "free"}
	require.Equal(t, "acme/device:@any is the queue for any device", formatScopeState(queue))
}
