package client

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestFC27_TheEndOfTheOwnTimeIsNoSilence(t *testing.T) {
	t.Parallel()
	e := Event{UncertainAt: 10, Deadline: 5, EndsWhy: "reserved for release 42"}
	require.Equal(t, "it has reached its end time: reserved for release 42", e.describeExpiry(5))
	e.UncertainAt = 3
	require.Equal(t, "the hard deadline passed without a confirmation", e.describeExpiry(5))
	require.Contains(t, e.describeExpiry(e.Deadline.Add(time.Minute)), "while this process was stopped")
}

func TestQueuePositionFromProto_KeepsTheBlockID(t *testing.T) {
	t.Parallel()
	require.Equal(t, "1", queuePositionFromProto(&pb.HoldEvent{BlockId: new("1")}).BlockID)
}
