package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestARestartDoesNotProlongADetachedHold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.step(node.Attach{Hold: key, Binding: node.Binding{Detach: 2 * time.Second}})
	b.advance(time.Second)
	b.restart()
	b.register(true, l)
	b.advance(time.Second - time.Millisecond)
	require.Equal(t, ownership.Owned, b.term(key).State)
	b.advance(time.Millisecond)
	require.Equal(t, lease.CallerGone, b.next(releases).Command.Release.Why)
}

func TestALostHoldIsNotDetached(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own()
	b.force(l)
	w := b.node.Step(b.now, node.Attach{Hold: key, Binding: node.Binding{Detach: time.Hour}})
	require.ErrorIs(t, w.Answer.Err, node.ErrNoHold)
}
