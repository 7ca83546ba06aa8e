package localapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestSetQueuePosition_SendsOnlyABlockIDThatIsKnown(t *testing.T) {
	t.Parallel()
	e := &pb.HoldEvent{}
	setQueuePosition(e, ownership.Place{})
	require.Nil(t, e.BlockId)
	setQueuePosition(e, ownership.Place{BlockID: "1"})
	require.Equal(t, "1", e.GetBlockId())
}
