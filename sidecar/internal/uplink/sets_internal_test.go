package uplink

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func TestFromWaiting_KeepsTheBlockID(t *testing.T) {
	t.Parallel()
	s, err := fromWaiting(&pb.Waiting{BlockId: new("1")})
	require.NoError(t, err)
	require.Equal(t, "1", s.BlockID)
}
