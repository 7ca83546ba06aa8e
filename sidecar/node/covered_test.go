package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestCoveredRequest_SyncsAgainOnlyForWhatARebootMustFind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		option requestOption
		syncs  int
	}{
		"plain":        {func(*node.Request) {}, 1},
		"a command id": {func(r *node.Request) { r.CommandID = "c1" }, 2},
		"detached":     {func(r *node.Request) { r.Binding.Detach = time.Hour }, 2},
	} {
		b := setup(t)
		before := b.syncs
		key := b.startWith(c.option)
		granted := b.newLiveGrant()
		require.True(t, granted.To.Command.Acquire.Covered, name)
		require.Contains(t, b.covers, granted.Answer.Lease.ID, name)
		b.applyEvent(granted)
		require.Equal(t, ownership.Owned, b.currentTerm(key).State, name)
		require.Equal(t, c.syncs, b.syncs-before, name)
	}
}

func TestCoveredRequest_LeavesNoCoverUnlessItIsGranted(t *testing.T) {
	t.Parallel()
	for _, code := range []lease.Code{lease.Queued, lease.Busy, lease.Rejected} {
		b := setup(t)
		b.startRequest()
		b.applyEvent(b.newReply(b.takeMessage(isAcquire), code, nil))
		require.Empty(t, b.covers, code)
	}
}

func TestCoveredRequest_KeepsItsCoverWithoutAResponse(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.startRequest()
	first := b.takeMessage(isAcquire)
	b.applyEvent(node.Reply{To: first, Err: errors.New("connection lost")})
	b.advanceClock(time.Second)
	require.Contains(t, b.covers, first.Command.Acquire.LeaseRequests[0].Lease)
	require.False(t, b.takeMessage(isAcquire).Command.Acquire.Covered, "a retry costs no sync")
}

func TestCoveredRequest_IsSentUncoveredAfterAFailedWrite(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.diskErr = errors.New("no space left on device")
	b.startRequest()
	require.False(t, b.takeMessage(isAcquire).Command.Acquire.Covered)
}

func TestCoveredRequest_NamesAStalledDisk(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.isDiskStalled = true
	key := b.startWith(func(r *node.Request) { r.Wait = 0 })
	b.advanceClock(5 * time.Second)
	require.False(t, b.hasPending(isAcquire))
	require.Contains(t, b.notices[key].Detail, "check its disk")
}

func TestPushedGrant_IsUnderFree(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	b.applyEvent(b.queueAndPush(0))
	require.Equal(t, lease.FreeAfter, b.currentTerm(key).OnUncleanEnd)
}
