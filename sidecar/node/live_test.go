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

func (b *bench) grantLive() node.Reply {
	r := b.grant()
	r.Answer.Lease.State = lease.Live
	return r
}

// queueAndPush answers a request with "queued", and returns the news of its live grant.
func (b *bench) queueAndPush(changesBetween uint64) node.News {
	m := b.next(acquires)
	b.step(b.reply(m, lease.Queued, nil))
	scopeRequest, at := m.Command.Acquire.Asks[0], time.Unix(1000, 0)
	b.version.Version += changesBetween + 1
	l := &lease.Lease{ID: scopeRequest.Lease, Scope: scopeRequest.Scope, Exclusive: true, Epoch: 7, State: lease.Live, AcquiredAt: at, ClaimBy: at.Add(time.Second)}
	return node.News{Session: m.Session, Version: b.version, Grants: []lease.Answer{b.reply(m, lease.Acquired, l).Answer}}
}

func TestALiveGrantNeedsNoClaim(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.start()
	b.step(b.grantLive())
	require.Equal(t, ownership.Owned, b.term(key).State)
	require.False(t, b.pendingMessages(claims) || b.pendingMessages(fetches))
	require.Equal(t, lease.FreeAfter, b.term(key).OnUncleanEnd)
}

func TestFC92_ALiveGrantThatASetHasOvertakenIsClaimed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, late := b.start(), b.grantLive()
	b.version.Version++ // its end
	b.step(node.Nudged{Version: b.version})
	b.set()
	b.step(late)
	require.Equal(t, ownership.Acquiring, b.term(key).State)
	require.True(t, b.pendingMessages(claims))
}

func TestALiveGrantWithALimitIsClaimed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, limited := b.start(), b.grantLive()
	limited.Answer.Lease.MaxUntil = time.Unix(1000, 0)
	b.step(limited)
	require.Equal(t, ownership.Acquiring, b.term(key).State)
	require.True(t, b.pendingMessages(claims))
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
		key, news := b.start(), b.queueAndPush(c.between)
		news.Session += c.session
		b.step(news)
		require.Equal(t, c.want, b.term(key).State, name)
		require.Equal(t, c.between > 0, b.pendingMessages(fetches), name)
	}
}

func TestFC15_ALiveGrantThatItsCallerDoesNotTakeGoesBack(t *testing.T) {
	t.Parallel()
	b, key := setup(t), ownership.NewKey()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	b.step(node.Start{Keys: []ownership.Key{key}, Request: node.Request{Ask: node.Ask{Scope: s}, Wait: time.Hour, Claims: true}})
	b.step(b.queueAndPush(0))
	require.Equal(t, ownership.Acquiring, b.term(key).State)
	require.False(t, b.pendingMessages(releases))
	b.advance(time.Second)
	require.Equal(t, ownership.Waiting, b.term(key).State)
	require.False(t, b.next(releases).Command.Release.Partial, "nothing has run")
	b.advance(time.Second)
	again := b.next(acquires).Command.Acquire
	require.True(t, again.MissedTurn)
	require.NotEmpty(t, again.FormerRequest)
}

func TestAReleaseThatNobodyWaitsForGoesWithTheNextMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first, _ := b.own()
	second, _ := b.own()
	b.step(node.Release{Hold: first, Ending: node.Ending{NoWait: true}})
	require.False(t, b.pendingMessages(releases))
	b.start()
	require.Less(t, b.next(releases).Number, b.next(acquires).Number)

	b.step(node.Release{Hold: second, Ending: node.Ending{NoWait: true}})
	b.advance(time.Millisecond)
	require.True(t, b.pendingMessages(releases), "or after a moment")
}
