package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestAClaimThatAnOvertakenSetShowsIsConfirmedAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, granted := b.start(), b.grant()
	b.step(node.Nudged{Version: b.version})
	b.step(granted)
	live := *granted.Answer.Lease
	live.State = lease.Live
	claimed := b.reply(b.next(claims), lease.Claimed, &live)
	set := node.Set{Version: b.version, Remaining: b.cfg.Budget.TTL, Leases: []node.SetLease{{Lease: live, OwnRemaining: -1}}}

	b.start()
	b.step(b.grant())
	b.step(node.Reply{To: b.next(fetches), Set: set})
	b.step(claimed)
	require.Equal(t, ownership.Acquiring, b.term(key).State)
	require.True(t, b.pendingMessages(beats), "the hold waits for the next regular heartbeat")
	b.beat()
	require.Equal(t, ownership.Owned, b.term(key).State)
}
