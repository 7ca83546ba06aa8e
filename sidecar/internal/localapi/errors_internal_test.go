package localapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestRefusedError_SaysThatTheHolderIsShared(t *testing.T) {
	t.Parallel()
	event := &pb.HoldEvent{Reason: string(ownership.Refused), Holder: &pb.Summary{Shared: true}}
	require.ErrorContains(t, &refusedError{event}, "its lease is shared")
}
