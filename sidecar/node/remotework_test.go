package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A run gives permits while its first hold is owned. So that hold must not outlast another one.
func TestRemoteWork_EndsAllHoldsOfItsRequestWithOne(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first, second := ownership.Key{1}, ownership.Key{2}
	request := node.Request{
		Scope:   environmentScope("one"),
		More:    []node.ScopeRequest{{Scope: environmentScope("two")}},
		Binding: node.Binding{Stream: true, Work: "deploy", Remote: true},
	}
	b.applyEvent(node.Start{Request: request, Keys: []ownership.Key{first, second}})
	granted := b.newGrant()
	granted.Answer.More = []lease.Lease{{ID: granted.To.Command.Acquire.LeaseRequests[1].Lease, Scope: environmentScope("two")}}
	b.applyEvent(granted)
	for range 2 {
		b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, nil))
	}
	require.Equal(t, ownership.Owned, b.currentTerm(first).State)

	b.applyEvent(node.Release{Hold: second})

	require.Equal(t, ownership.Releasing, b.currentTerm(first).State)
	require.False(t, b.hasPending(isRelease), "a lease is released while the command has a permit")
}
