package node_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func isConversion(m node.Message) bool { return m.Command != nil && m.Command.Convert != nil }

// obtainDelegation offers a delegation with one release, and grants it with the next. It returns "" if the node
// does not ask for it.
func (b *testBed) obtainDelegation(options ...requestOption) (delegation string) {
	for range 2 {
		key, l := b.acquireWith(options...)
		b.applyEvent(node.Release{Hold: key})
		b.version.Version++
		r := b.newReply(b.takeMessage(isRelease), lease.Done, &l)
		r.Answer.Delegate = time.Minute
		delegation = r.To.Command.Release.Delegation.LeaseID
		if delegation != "" {
			holder := lease.Holder{Kind: lease.HolderDelegation, ID: "8"}
			r.Answer.More = []lease.Lease{{ID: delegation, Scope: l.Scope, Epoch: 24, State: lease.Live, Holder: holder}}
		}
		b.applyEvent(r)
	}
	return delegation
}

// beginUse starts a job under a new delegation.
func (b *testBed) beginUse() (use ownership.Key, delegation string) {
	delegation = b.obtainDelegation()
	use = b.startRequest()
	require.Equal(b.t, ownership.Owned, b.currentTerm(use).State)
	return use, delegation
}

func TestDelegation_GrantsAFencedRequest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.NotEmpty(t, b.obtainDelegation(withFence))
	use := b.startWith(withFence)
	require.Equal(t, ownership.Owned, b.currentTerm(use).State)
}

// The report of a use has neither, so the history would lack them.
func TestDelegation_LeavesOrdinalsAndOperationsToTheAuthority(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]requestOption{"ordinal": withOrdinal(41), "operation": withOperation("deploy")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			require.NotEmpty(t, b.obtainDelegation())
			require.NotEqual(t, ownership.Owned, b.currentTerm(b.startWith(option)).State)
		})
	}
}

func TestANodeHasAtMost1000Delegations(t *testing.T) {
	t.Parallel()
	b := setup(t)
	delegations := 0
	for i := range 1020 {
		id := b.obtainDelegation(withScope(strconv.Itoa(i)))
		if id != "" {
			delegations++
		}
	}
	require.Equal(t, 1000, delegations)
}

func TestAfterAFailedConversionTheDelegationReportsTheUnknownCalls(t *testing.T) {
	t.Parallel()
	b := setup(t)
	use, delegation := b.beginUse()
	b.unknown = 2
	b.applyEvent(node.Release{Hold: use})
	b.applyEvent(b.newReply(b.takeMessage(isConversion), lease.Busy, nil))

	require.True(t, b.notices[use].Final)
	release := b.takeMessage(isRelease).Command.Release
	require.Equal(t, delegation, release.Lease)
	require.Equal(t, 2, release.Unknown)
}

func TestAReleaseWithNoWaitDoesNotWaitForAConversion(t *testing.T) {
	t.Parallel()
	b := setup(t)
	use, _ := b.beginUse()
	b.advanceClock(time.Second)
	require.True(t, b.hasPending(isConversion))
	b.applyEvent(node.Release{Hold: use, Ending: node.Ending{NoWait: true}})
	require.True(t, b.notices[use].Sent)
}

func TestARequestIsRetriedOnceAfterALateFirstRecall(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startWith(withoutWait)
	for _, isFinal := range []bool{false, true} {
		b.advanceClock(lease.RecallTimeout + time.Millisecond)
		r := b.newReply(b.takeMessage(isAcquire), lease.Busy, nil)
		r.Answer.Reason, r.Answer.Holder = lease.Recalling, &lease.Summary{Node: "node-b"}
		b.applyEvent(r)
		require.Equal(t, isFinal, b.notices[key].Final)
	}
}
