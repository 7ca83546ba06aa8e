package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func conversions(m node.Message) bool { return m.Command != nil && m.Command.Convert != nil }

// beginUse offers a delegation with one release, grants it with the next, and starts a job under it.
func (b *bench) beginUse() (use ownership.Key, delegation string) {
	for range 2 {
		key, l := b.own()
		b.step(node.Release{Hold: key})
		b.version.Version++
		r := b.reply(b.next(releases), lease.Done, &l)
		r.Answer.Delegate = time.Minute
		if delegation = r.To.Command.Release.Delegation.LeaseID; delegation != "" {
			r.Answer.More = []lease.Lease{{ID: delegation, Scope: l.Scope, Epoch: 24, State: lease.Live, Holder: lease.Holder{Kind: lease.HolderDelegation, ID: "8"}}}
		}
		b.step(r)
	}
	use = b.start()
	require.Equal(b.t, ownership.Owned, b.term(use).State)
	return use, delegation
}

func TestAfterAFailedConversionTheDelegationReportsTheUnknownCalls(t *testing.T) {
	t.Parallel()
	b := setup(t)
	use, delegation := b.beginUse()
	b.unknown = 2
	b.step(node.Release{Hold: use})
	b.step(b.reply(b.next(conversions), lease.Busy, nil))

	require.True(t, b.told[use].Final)
	release := b.next(releases).Command.Release
	require.Equal(t, delegation, release.Lease)
	require.Equal(t, 2, release.Unknown)
}

func TestAReleaseWithNoWaitDoesNotWaitForAConversion(t *testing.T) {
	t.Parallel()
	b := setup(t)
	use, _ := b.beginUse()
	b.advance(time.Second)
	require.True(t, b.pendingMessages(conversions))
	b.step(node.Release{Hold: use, Ending: node.Ending{NoWait: true}})
	require.True(t, b.told[use].Sent)
}

func TestARequestIsRetriedOnceAfterALateFirstRecall(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.ask(impatient)
	for _, isFinal := range []bool{false, true} {
		b.advance(lease.RecallTimeout + time.Millisecond)
		r := b.reply(b.next(acquires), lease.Busy, nil)
		r.Answer.Reason, r.Answer.Holder = lease.Recalling, &lease.Summary{Node: "node-b"}
		b.step(r)
		require.Equal(t, isFinal, b.told[key].Final)
	}
}
