package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestI7_ARetryAfterARestartAttachesItsStream(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.restart()
	b.register(true, l)
	b.keys-- // the same command id
	b.start()
	for range b.cfg.Budget.TTL / b.cfg.Budget.Interval {
		b.advance(b.cfg.Budget.Interval)
		b.beat()
	}
	require.Equal(t, ownership.Owned, b.term(key).State)
}
