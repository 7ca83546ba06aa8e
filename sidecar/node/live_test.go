package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func (b *testBed) newLiveGrant() node.Reply {
	r := b.newGrant()
	r.Answer.Lease.State = lease.Live
	return r
}

// queueAndPush answers a request with "queued", and returns the news of its live grant.
func (b *testBed) queueAndPush(changesBetween uint64) node.News {
	m := b.takeMessage(isAcquire)
	b.applyEvent(b.newReply(m, lease.Queued, nil))
	scopeRequest := m.Command.Acquire.LeaseRequests[0]
	at := time.Unix(1000, 0)
	b.version.Version += changesBetween + 1
	l := &lease.Lease{
		ID:         scopeRequest.Lease,
		Scope:      scopeRequest.Scope,
		Exclusive:  true,
		Epoch:      7,
		State:      lease.Live,
		AcquiredAt: at,
		ClaimBy:    at.Add(time.Second),
	}
	return node.News{Session: m.Session, Version: b.version, Grants: []lease.Answer{b.newReply(m, lease.Acquired, l).Answer}}
}

func TestALiveGrantNeedsNoClaim(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startRequest()
	granted := b.newLiveGrant()
	granted.Answer.Lease.OnUncleanEnd = lease.ReconcileAfter
	b.applyEvent(granted)
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
	require.False(t, b.hasPending(isClaim) || b.hasPending(isFetch))
	require.Equal(t, lease.ReconcileAfter, b.currentTerm(key).OnUncleanEnd)
}

func TestFC92_ALiveGrantThatASetHasOvertakenIsClaimed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, late := b.startRequest(), b.newLiveGrant()
	b.version.Version++ // its end
	b.applyEvent(node.Nudged{Version: b.version})
	b.deliverSet()
	b.applyEvent(late)
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
	require.True(t, b.hasPending(isClaim))
}

func TestALiveGrantWithALimitIsClaimed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, limited := b.startRequest(), b.newLiveGrant()
	limited.Answer.Lease.MaxUntil = time.Unix(1000, 0)
	b.applyEvent(limited)
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
	require.True(t, b.hasPending(isClaim))
}

func TestAPushedGrantIsAppliedOnlyIfItIsNext(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		between uint64
		session string
		want    ownership.State
	}{
		"next":               {0, "", ownership.Owned},
		"after a gap":        {1, "", ownership.Waiting},
		"of another session": {0, "former", ownership.Waiting},
	} {
		b := setup(t)
		key, news := b.startRequest(), b.queueAndPush(c.between)
		news.Session += c.session
		b.applyEvent(news)
		require.Equal(t, c.want, b.currentTerm(key).State, name)
		require.Equal(t, c.between > 0, b.hasPending(isFetch), name)
	}
}

func TestFC15_ALiveGrantThatItsCallerDoesNotTakeGoesBack(t *testing.T) {
	t.Parallel()
	b, key := setup(t), ownership.NewKey()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	b.applyEvent(node.Start{Keys: []ownership.Key{key}, Request: node.Request{ScopeRequest: node.ScopeRequest{Scope: s}, Wait: time.Hour, Claims: true}})
	b.applyEvent(b.queueAndPush(0))
	require.Equal(t, ownership.Acquiring, b.currentTerm(key).State)
	require.False(t, b.hasPending(isRelease))
	b.advanceClock(time.Second)
	require.Equal(t, ownership.Waiting, b.currentTerm(key).State)
	require.False(t, b.takeMessage(isRelease).Command.Release.Partial, "nothing has run")
	b.advanceClock(time.Second)
	again := b.takeMessage(isAcquire).Command.Acquire
	require.True(t, again.MissedTurn)
	require.NotEmpty(t, again.FormerRequest)
}

func TestAReleaseThatNobodyWaitsForGoesWithTheNextMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first, _ := b.acquireHold()
	second, _ := b.acquireHold()
	b.applyEvent(node.Release{Hold: first, Ending: node.Ending{NoWait: true}})
	require.False(t, b.hasPending(isRelease))
	b.startRequest()
	require.Less(t, b.takeMessage(isRelease).Number, b.takeMessage(isAcquire).Number)

	b.applyEvent(node.Release{Hold: second, Ending: node.Ending{NoWait: true}})
	b.advanceClock(time.Millisecond)
	require.True(t, b.hasPending(isRelease), "or after a moment")
}
