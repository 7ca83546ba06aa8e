package keeper_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func database(t *testing.T) scope.Scope {
	t.Helper()
	s, err := scope.Parse("acme/migration:billing")
	require.NoError(t, err)
	return s
}

// both is a request for two scopes.
func (b *bench) both() node.Request {
	r := b.patiently()
	r.More = []node.ScopeRequest{{Scope: database(b.t)}}
	return r
}

// grantedBoth is granted at once; the claims wait.
func (b *bench) grantedBoth(r node.Request) (<-chan node.Notice, ownership.Key, []lease.Lease) {
	b.t.Helper()
	key, notices, err := b.keeper.Start(b.t.Context(), r)
	require.NoError(b.t, err)
	c := b.link.next(acquires)
	leases := grants(*c.command.Acquire)
	b.version += 2
	c.answer(lease.Answer{Code: lease.Acquired, Lease: &leases[1], More: leases[:1], Version: b.at()}) // in the order of the store
	b.eventually(func() bool { return b.keeper.Status().Version == b.at() }, "the grant was not applied")
	return notices, key, leases
}

func (b *bench) ownBoth() (<-chan node.Notice, node.Notice) {
	b.t.Helper()
	notices, _, _ := b.grantedBoth(b.both())
	b.claim()
	b.claim()
	return notices, b.heard(notices, func(n node.Notice) bool { return n.State == ownership.Owned })
}

// heard waits for a notice.
func (b *bench) heard(notices <-chan node.Notice, want func(node.Notice) bool) node.Notice {
	b.t.Helper()
	limit := time.After(patience)
	for {
		select {
		case n, open := <-notices:
			if want(n) {
				return n
			}
			require.True(b.t, open, "it ended: %s (%s)", n.State, n.Detail)
		case <-limit:
			require.FailNow(b.t, "never told")
		}
	}
}

// TestI8_NothingOfASetIsOwnedBeforeAllOfItIs, and each scope has a key of its own.
func TestI8_NothingOfASetIsOwnedBeforeAllOfItIs(t *testing.T) {
	t.Parallel()
	b := setup(t)
	notices, key, _ := b.grantedBoth(b.both())
	b.claim()
	b.turn()
	other := b.heard(notices, func(n node.Notice) bool { return len(n.More) == 1 }).More[0]
	b.refused(key, gate.CodeNoHold)
	b.refused(other.Key, gate.CodeNoHold)
	b.claim()
	owned := b.heard(notices, func(n node.Notice) bool { return n.State == ownership.Owned })
	require.Equal(t, ownership.Owned, owned.More[0].State)
	require.Equal(t, prod(t), owned.Scope)
	require.Equal(t, database(t), owned.More[0].Scope)
	require.NotEqual(t, key, owned.More[0].Key)
	b.admitted(key).Done()
	b.admitted(other.Key).Done()
}

// TestI8_ASetOfWhichOneGrantWasOverIsAskedForAgainAsAWhole.
func TestI8_ASetOfWhichOneGrantWasOverIsAskedForAgainAsAWhole(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, key, leases := b.grantedBoth(b.both())
	kept := b.claim()
	lost := b.link.next(claims)
	lost.answer(lease.Answer{Code: lease.Lost, Reason: lease.NoLease})
	held := slices.DeleteFunc(slices.Clone(leases), func(l lease.Lease) bool { return l.ID != kept.Lease })
	b.over(b.link.next(fetches), lost.command.Claim.Lease, lease.Unclaimed, held...)
	require.Equal(t, kept.Lease, b.link.next(releases).command.Release.Lease, "nothing is held while waiting")
	require.Equal(t, ownership.Waiting, b.until(key, ownership.Waiting).State)
	b.advance(time.Second)
	again := b.link.next(acquires).command.Acquire
	require.Len(t, again.LeaseRequests, 2)
	require.NotContains(t, []string{leases[0].ID, leases[1].ID}, again.LeaseRequests[0].Lease)
	require.Zero(t, b.link.asked(releases))
}

// TestTheFirstKeyReleasesAll, and any other its own scope alone.
func TestTheFirstKeyReleasesAll(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, owned := b.ownBoth()
	final := b.releasing(owned.Key)
	first, second := b.link.next(releases), b.link.next(releases)
	require.NotEqual(t, first.command.Release.Lease, second.command.Release.Lease)
	b.done(first)
	b.turn()
	require.Empty(t, final, "one is not released yet")
	b.done(second)
	require.Equal(t, ownership.Unowned, b.final(final).State)

	_, owned = b.ownBoth()
	final = b.releasing(owned.More[0].Key)
	r := b.link.next(releases)
	require.Equal(t, database(t), r.command.Release.Scope)
	b.done(r)
	b.final(final)
	b.admitted(owned.Key).Done()
	b.keeper.Abandon(owned.Key)
	require.Equal(t, prod(t), b.link.next(releases).command.Release.Scope)
}

// TestTheLossOfOneIsToldToTheSet: the others stay until their holder lets go.
func TestTheLossOfOneIsToldToTheSet(t *testing.T) {
	t.Parallel()
	b := setup(t)
	notices, owned := b.ownBoth()
	left := lease.Lease{ID: owned.Lease, Scope: owned.Scope, State: lease.Live, Epoch: owned.Epoch}
	b.tells(b.news(), []lease.Lease{left})
	told := b.heard(notices, func(n node.Notice) bool { return n.More[0].State == ownership.Lost })
	require.Equal(t, ownership.Owned, told.State)
	b.admitted(owned.Key).Done()
	b.refused(owned.More[0].Key, gate.CodeLost)
	require.Equal(t, owned.More[0].Lease, b.link.next(releases).command.Release.Lease)
	b.keeper.Abandon(owned.Key)
	require.Equal(t, owned.Lease, b.link.next(releases).command.Release.Lease)
}

// TestASetSurvivesARestartTogether: the first key still stands for all.
func TestASetSurvivesARestartTogether(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, owned := b.ownBoth()
	b.stored()
	b.restart()
	b.register(true)
	require.NoError(t, b.keeper.Reattach(t.Context(), owned.Key, 1000, node.Binding{Stream: true}))
	leases := []lease.Lease{
		{ID: owned.Lease, Scope: owned.Scope, State: lease.Live, Epoch: owned.Epoch},
		{ID: owned.More[0].Lease, Scope: owned.More[0].Scope, State: lease.Live, Epoch: owned.More[0].Epoch},
	}
	b.answerSet(leases...)
	b.until(owned.Key, ownership.Owned)
	b.releasing(owned.Key)
	b.done(b.link.next(releases))
	b.done(b.link.next(releases))
}

// TestASetIsServedByOneSet of leases, after it waited.
func TestASetIsServedByOneSet(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.both())
	b.tells(b.news(), grants(asked), queueStatus(asked, waitqueue.Granted))
	b.claim()
	b.claim()
	b.until(key, ownership.Owned)
}

// TestI8_OneGateOfASetDoesNotOpenBeforeTheOthers, although its claim was answered with more time.
func TestI8_OneGateOfASetDoesNotOpenBeforeTheOthers(t *testing.T) {
	t.Parallel()
	b := setup(t)
	notices, key, _ := b.grantedBoth(b.both())
	for i, remaining := range []time.Duration{b.budget.TTL - b.budget.UncertainAfter, b.budget.TTL} {
		c := b.link.next(claims)
		l := lease.Lease{ID: c.command.Claim.Lease, Scope: c.command.Claim.Scope, State: lease.Live}
		c.answer(lease.Answer{Code: lease.Claimed, Lease: &l, Version: b.at(), Remaining: remaining, Receipt: []byte("seal")})
		b.eventually(func() bool {
			receipts := b.cache.Receipts()
			return len(receipts) == i+1
		}, "the claim was not answered")
	}
	n := b.heard(notices, func(n node.Notice) bool { return len(n.More) == 1 })
	b.refused(key, gate.CodeNoHold)
	b.refused(n.More[0].Key, gate.CodeNoHold)
	b.interval()
	b.heard(notices, func(n node.Notice) bool { return n.State == ownership.Owned && n.More[0].State == ownership.Owned })
}
