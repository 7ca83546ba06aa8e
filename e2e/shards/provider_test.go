package shards

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestProvider_CountsStaleWrites(t *testing.T) {
	t.Parallel()
	const shard = 7
	var p provider
	now := time.Now()
	p.recordWrite(now, shard, 0, 1)
	p.recordWrite(now, shard, 1, 2)
	p.recordWrite(now, shard, 1, 2)
	p.recordWrite(now, shard+1, 0, 1)
	require.Zero(t, p.countStaleWrites())

	p.recordWrite(now, shard, 0, 1)
	require.Equal(t, 1, p.countStaleWrites(), "a former holder")
	p.recordWrite(now, shard, 2, 2)
	require.Equal(t, 2, p.countStaleWrites(), "a second holder of one token")
	require.Equal(t, 1, p.listOwners()[shard].replica)
}
