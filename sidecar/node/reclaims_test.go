package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func reclaims(m node.Message) bool { return m.Command != nil && m.Command.Reclaim != nil }

// renewProvisionally responds to the next heartbeat as a replica that is recovering.
func (b *bench) renewProvisionally() {
	for b.sent = nil; !b.pendingMessages(beats); {
		b.advance(100 * time.Millisecond)
	}
	b.step(node.Reply{To: b.next(beats), Answer: lease.Answer{Code: lease.Provisional, Remaining: time.Minute}})
}

// failOver tells of a set in which a failover has made l drain.
func (b *bench) failOver(l lease.Lease) {
	b.version.Generation++
	b.step(node.Nudged{Version: b.version})
	l.State, l.EndReason, l.EndedBy = lease.Draining, lease.HistoryWasCut, lease.ByFailover
	b.set(l)
}

func TestAProvisionalRenewalExtendsAHoldByItsOwnTTL(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own()
	for range 100 {
		b.renewProvisionally()
	}
	require.Equal(t, ownership.Owned, b.term(key).State)
	require.Equal(t, b.cfg.Budget.HardDeadline(), b.term(key).Deadline.Sub(b.now.Boot))
}

func TestAProvisionalRenewalBridgesNoGap(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.advance(b.cfg.Budget.HardDeadline())
	before := b.node.Status().Confirmed
	b.renewProvisionally()
	require.Equal(t, before, b.node.Status().Confirmed, "a grant that is still on its way may have expired")
}

func TestAHoldOutlastsAFailoverOnlyIfASetListsItAsLiveAgain(t *testing.T) {
	t.Parallel()
	for _, accepted := range []bool{true, false} {
		b := setup(t)
		key, l := b.own()
		before := b.node.Status()
		b.advance(time.Second)
		b.failOver(l)
		require.Equal(t, ownership.Owned, b.term(key).State)
		require.Equal(t, before, b.node.Status(), "the set is neither applied nor a confirmation")

		b.step(b.reply(b.next(reclaims), lease.Claimed, &l))
		want := ownership.Owned
		if !accepted {
			l.State, l.EndReason, l.EndedBy, want = lease.Draining, lease.HistoryWasCut, lease.ByFailover, ownership.Lost
		}
		b.set(l)
		require.Equal(t, want, b.term(key).State)
		require.False(t, b.pendingMessages(reclaims))
	}
}

func TestAnUnusedGrantIsNotReclaimed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, granted := b.start(), b.grant()
	b.step(granted)
	b.failOver(*granted.Answer.Lease)
	require.False(t, b.pendingMessages(reclaims))
}

func TestASuspendedHoldIsNotReclaimed(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.ownPausable(node.Binding{PID: 10})
	b.pauseUntilDeadline(key)
	b.sent = nil
	b.failOver(l)
	require.False(t, b.pendingMessages(reclaims))
	require.Equal(t, ownership.Lost, b.term(key).State)
}
