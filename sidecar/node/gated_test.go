package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func withGrace(r *node.Request) { r.Grace = true }

// passDeadline lets the authority be silent until the hard deadline of key.
func (b *bench) passDeadline(key ownership.Key) { b.advance(b.term(key).Deadline.Sub(b.now.Boot)) }

func (b *bench) endOutage(leases ...lease.Lease) {
	b.renewAfterOutage()
	b.set(leases...)
}

func TestGatedHold_IsSuspendedOnlyIfItHasAsked(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	asks, l := b.hold(detached, withGrace)
	plain, _ := b.hold(detached, on("db"))
	b.passDeadline(asks)
	require.Equal(t, ownership.Uncertain, b.term(asks).State)
	require.Equal(t, ownership.Lost, b.term(plain).State)
	b.endOutage(l)
	require.Equal(t, ownership.Owned, b.term(asks).State)
	require.Equal(t, l.Epoch, b.term(asks).Epoch)
}

func TestGatedHold_IsLostWithoutAGraceOfTheSidecar(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.hold(withGrace)
	require.Zero(t, b.term(key).GraceUntil)
	b.passDeadline(key)
	require.Equal(t, ownership.Lost, b.term(key).State)
}

func TestGatedHold_IsLostAtTheEndOfTheGrace(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, _ := b.hold(withGrace)
	b.passDeadline(key)
	b.advance(b.cfg.Grace - time.Millisecond)
	require.Equal(t, ownership.Uncertain, b.term(key).State)
	b.advance(time.Millisecond)
	require.Equal(t, ownership.Lost, b.term(key).State)
}

func TestGatedHold_HasNoGraceWhileItHasWork(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, _ := b.hold(withGrace)
	name := func(work string) { b.step(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: work}}) }
	name("migrate")
	require.Zero(t, b.told[key].GraceUntil)
	name("")
	require.NotZero(t, b.told[key].GraceUntil)
	b.passDeadline(key)
	name("migrate")
	require.Equal(t, ownership.Lost, b.term(key).State, "nothing would stop that work")
}

func TestGatedHold_OutlastsARestartInTheOutage(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.hold(detached, withGrace)
	b.advance(b.cfg.Budget.Interval)
	b.beat() // it stores the history token
	b.passDeadline(key)
	b.restart()
	b.advance(10 * time.Second)
	require.Equal(t, ownership.Uncertain, b.term(key).State)
	b.register(true, l)
	require.Equal(t, ownership.Owned, b.term(key).State)
}

func TestGatedHold_IsLostWithItsRequestOnly(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	outer, _ := b.hold(withGrace, calledBy(5, 1))
	inner, its := b.hold(withGrace, on("db"), inside(outer), calledBy(6, 5, 1))
	command, own := b.holdCommand(on("cache"))
	b.pauseUntilDeadline(command)
	require.Equal(t, ownership.Uncertain, b.term(command).State, "gated holds leave a command its grace")
	b.endOutage(its, own)
	require.Equal(t, ownership.Lost, b.term(outer).State)
	require.Equal(t, ownership.Owned, b.term(inner).State)
	require.Equal(t, ownership.Lost, b.term(command).State, "it would go on beside the successor of its job")
}

func TestRelease_OfASuspendedGatedHoldChangesNothing(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.hold(withGrace)
	b.passDeadline(key)
	require.ErrorIs(t, b.tryStep(node.Release{Hold: key}), node.ErrSuspended)
	b.endOutage(l)
	require.NoError(t, b.tryStep(node.Release{Hold: key}))
	require.Equal(t, lease.Released, b.next(releases).Command.Release.Why)
}

func TestRelease_OfASuspendedHoldCountsAsTheReturnOfItsCaller(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key, l := b.hold(withGrace)
	b.advance(b.cfg.Budget.Interval)
	b.beat() // it stores the history token
	b.passDeadline(key)
	b.restart()
	require.ErrorIs(t, b.tryStep(node.Release{Hold: key}), node.ErrSuspended)
	b.advance(2 * b.cfg.Budget.UncertainAfter)
	b.register(true, l)
	b.advance(time.Millisecond)
	require.Equal(t, lease.Released, b.next(releases).Command.Release.Why)
}

func TestRelease_ThatWaitsForTheVerdictOutlastsARestart(t *testing.T) {
	t.Parallel()
	for _, isConfirmed := range []bool{true, false} {
		b := setupWithGrace(t, "a")
		key, l := b.hold(detached, withGrace, ordinal(7))
		b.advance(b.cfg.Budget.Interval)
		b.beat() // it stores the history token
		b.passDeadline(key)
		require.ErrorIs(t, b.tryStep(node.Release{Hold: key, Ending: node.Ending{Succeeded: true}}), node.ErrSuspended)
		b.restart()
		b.advance(10 * time.Second)
		if !isConfirmed {
			b.history = "b"
		}
		b.register(true, l)
		b.advance(time.Millisecond)
		require.Equal(t, isConfirmed, b.next(releases).Command.Release.Succeeded)
	}
}

func TestNestedRequest_WaitsForTheVerdictOnItsLease(t *testing.T) {
	t.Parallel()
	for _, isConfirmed := range []bool{true, false} {
		b := setupWithGrace(t, "a")
		outer, l := b.hold(detached, withGrace)
		b.advance(b.cfg.Budget.UncertainAfter)
		step := b.ask(inside(outer), impatient)
		b.passDeadline(outer)
		b.advance(30 * time.Second)
		require.Equal(t, ownership.Waiting, b.told[step].State, b.told[step].Detail)
		if isConfirmed {
			b.endOutage(l)
			require.Equal(t, ownership.Owned, b.told[step].State)
			require.Equal(t, l.ID, b.told[step].Lease)
			continue
		}
		b.advance(b.cfg.Grace)
		b.advance(10 * time.Second)
		require.Equal(t, ownership.AuthorityUnreachable, b.told[step].Reason)
		require.True(t, b.told[step].Final)
	}
}

func TestPolicy_IsThatOfTheLastSet(t *testing.T) {
	t.Parallel()
	b := setupWithGrace(t, "a")
	key := b.ask(withGrace)
	granted := b.grant()
	b.step(granted)
	l := *granted.Answer.Lease
	l.State, l.OnUncleanEnd = lease.Live, lease.ReconcileAfter
	b.step(b.reply(b.next(claims), lease.Claimed, &l))
	require.Equal(t, lease.ReconcileAfter, b.term(key).OnUncleanEnd)

	for began := b.now.Boot; !b.pendingMessages(fetches); b.beat() {
		require.Less(t, b.now.Boot.Sub(began), 6*time.Minute, "the node never asks again")
		b.advance(b.cfg.Budget.Interval)
	}
	l.OnUncleanEnd = lease.FreeAfter
	b.set(l)
	require.Equal(t, lease.FreeAfter, b.term(key).OnUncleanEnd)
}
