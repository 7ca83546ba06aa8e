package keeper_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// hook is a reset hook that the test plays.
type hook struct {
	began  chan ownership.Term
	result chan node.Reset
}

func newHook() *hook {
	return &hook{began: make(chan ownership.Term, 16), result: make(chan node.Reset, 16)}
}

func (h *hook) Cleans(s scope.Scope) bool { return s.Kind() == scope.Device }

func (h *hook) Clean(ctx context.Context, t ownership.Term) node.Reset {
	h.began <- t
	select {
	case r := <-h.result:
		return r
	case <-ctx.Done():
		return node.Reset{Result: node.ResetInterrupted}
	}
}

// begins waits for the hook.
func (b *bench) begins(h *hook) ownership.Term {
	b.t.Helper()
	select {
	case t := <-h.began:
		return t
	case <-time.After(patience):
		require.FailNow(b.t, "the reset hook was not run")
		return ownership.Term{}
	}
}

func cleans(c *call) bool { return c.command != nil && c.command.Cleaned != nil }

// cleaning is a keeper with a reset hook, and a request for a device.
func cleaning(t *testing.T) (*bench, *hook, node.Request) {
	b, h := prepare(t), newHook()
	b.cleaner = h
	b.start()
	b.register(false)
	r := b.request()
	var err error
	r.Scope, err = scope.Parse("acme/device:pixel-7")
	require.NoError(t, err)
	return b, h, r
}

// TestFC82_TheHookRunsBeforeTheReleaseUnderTheSameEpoch, with the gate closed;
// the caller does not wait for it.
func TestFC82_TheHookRunsBeforeTheReleaseUnderTheSameEpoch(t *testing.T) {
	t.Parallel()
	b, h, r := cleaning(t)
	key, l := b.own(r)
	running := b.admitted(key)
	released := b.releasing(key)
	b.turn()
	require.Empty(t, h.began, "a call is in flight")
	running.Done()
	under := b.begins(h)
	require.Equal(t, l.ID, under.Lease)
	require.Equal(t, l.Epoch, under.Epoch)
	term := b.final(released)
	require.True(t, term.Cleaning)
	require.Equal(t, "cleaning", b.term(key).Shown())
	_, refused := b.gate.Admit(key)
	require.Equal(t, gate.CodeNoHold, refused.Code, "a delayed command of the holder")
	b.keeper.Abandon(key) // he has what he waited for
	b.turn()
	require.Zero(t, b.link.asked(releases)+b.link.asked(cleans))
	h.result <- node.Reset{Result: node.ResetDone}
	c := b.link.next(cleans)
	require.Equal(t, l.ID, c.command.Cleaned.Lease)
	require.Empty(t, c.command.Cleaned.Failed)
	b.done(c)
	require.NoError(t, b.keeper.AwaitEnd(t.Context(), key))
}

// TestAResetSettlesWhatWasUnknown: it was undone with the rest.
func TestAResetSettlesWhatWasUnknown(t *testing.T) {
	t.Parallel()
	b, h, r := cleaning(t)
	key, l := b.own(r)
	e := effect.Effect{ID: "01JF8Z6M00000000000000EFF1", Lease: l.ID, Scope: l.Scope, Epoch: l.Epoch, StartedAt: b.clock.Now()}
	require.NoError(t, b.journal.Begin(t.Context(), e))
	b.journal.Settle(e.ID, effect.Unknown, "cut", 0)
	b.releasing(key)
	b.begins(h)
	h.result <- node.Reset{Result: node.ResetDone}
	c := b.link.next(cleans)
	require.Zero(t, c.command.Cleaned.Unknown)
	require.Equal(t, effect.Reconciled, b.journal.List(journal.Filter{})[0].State)
	b.done(c)
}

func TestAFailedResetIsToldWithItsNote(t *testing.T) {
	t.Parallel()
	b, h, r := cleaning(t)
	key, l := b.own(r)
	b.releasing(key)
	b.begins(h)
	h.result <- node.Reset{Result: node.ResetTimedOut, Note: "timed out after 30s"}
	c := b.link.next(cleans)
	require.Equal(t, "timed out after 30s", c.command.Cleaned.Failed)
	c.fail(&node.MalformedError{Detail: "action is not known to this version"})
	old := b.link.next(releases)
	require.Equal(t, l.ID, old.command.Release.Lease)
	require.True(t, old.command.Release.Partial, "an older authority must not open the scope either")
	b.done(old)
}

// TestFC82_NobodyElseIsCleanedFor: after another end somebody takes the scope
// to clean it, under a new epoch; and who reconciles decides by himself.
func TestFC82_NobodyElseIsCleanedFor(t *testing.T) {
	t.Parallel()
	b, h, r := cleaning(t)
	gone, _ := b.own(r)
	b.keeper.Abandon(gone)
	c := b.link.next(releases)
	require.Equal(t, lease.CallerGone, c.command.Release.Why)
	b.done(c)
	r.Purpose = lease.Reconcile
	probed, _ := b.own(r)
	b.releasing(probed)
	b.done(b.link.next(releases))
	prod, _ := b.own(b.request())
	b.releasing(prod)
	b.done(b.link.next(releases))
	require.Empty(t, h.began)
}

// TestI5_AHookEndsWithItsLease: at the hard deadline somebody else may have the
// scope.
func TestI5_AHookEndsWithItsLease(t *testing.T) {
	t.Parallel()
	b, h, r := cleaning(t)
	key, _ := b.own(r)
	b.releasing(key)
	b.begins(h)
	b.advance(b.budget.HardDeadline())
	c := b.link.next(releases)
	require.Equal(t, lease.CallerGone, c.command.Release.Why, "nobody knows how far it came")
	b.done(c)
}

// TestARestartRunsTheHookAgainOnceTheLeaseIsConfirmed.
func TestARestartRunsTheHookAgainOnceTheLeaseIsConfirmed(t *testing.T) {
	t.Parallel()
	b, h, r := cleaning(t)
	key, l := b.own(r)
	b.releasing(key)
	b.begins(h)
	b.restart() // which returns when the hook has ended
	b.clock.Advance(time.Second)
	b.register(true)
	b.turn()
	require.Empty(t, h.began, "somebody else may have the scope by now")
	l.State = lease.Live
	b.answerSet(l)
	b.beat()
	again := b.begins(h)
	require.Equal(t, l.ID, again.Lease)
	h.result <- node.Reset{Result: node.ResetDone}
	b.done(b.link.next(cleans))
}

// TestADeviceIsHandedOnAsItIs: the next job of the operation wants what this one
// has made of it. When nobody takes it, it is reset like any other.
func TestADeviceIsHandedOnAsItIs(t *testing.T) {
	t.Parallel()
	b, h, r := cleaning(t)
	const heir = "01JF8Z6M000000000000000HEIR"
	handOn := func() (*call, lease.Lease, <-chan node.Notice) {
		key, l := b.own(r)
		final := make(chan node.Notice, 1)
		go func() {
			n, err := b.keeper.Release(t.Context(), key, node.Ending{HandOnTo: heir})
			if err != nil {
				t.Errorf("release: %v", err)
			}
			final <- n
		}()
		return b.link.next(releases), l, final
	}
	c, _, final := handOn()
	b.done(c)
	require.Equal(t, ownership.ReleasedByCaller, (<-final).Reason)
	require.Empty(t, h.began)
	c, l, final := handOn()
	c.answer(lease.Answer{Code: lease.Rejected, Reason: lease.NoSuccessor, Detail: "it does not wait"})
	l.State = lease.Live
	b.eventually(func() bool { // a set must show that the lease is still this node's
		if b.link.asked(fetches) > 0 {
			b.answerSet(l)
		}
		return len(h.began) > 0
	}, "the reset hook was not run")
	b.begins(h)
	require.Equal(t, ownership.NoSuccessor, (<-final).Reason)
	h.result <- node.Reset{Result: node.ResetDone}
	c = b.link.next(cleans)
	require.Empty(t, c.command.Cleaned.HandOnTo)
	b.done(c)
}

// TestFC38_AReleaseDuringTheHookFailsUntilItsSuccessIsStored, also when it is retried.
func TestFC38_AReleaseDuringTheHookFailsUntilItsSuccessIsStored(t *testing.T) {
	t.Parallel()
	b, _, r := cleaning(t)
	r.Ordinal = 42
	key, _ := b.own(r)
	full := errors.New("no space left on device")
	b.keeper.FailWrites(full)
	for range 2 {
		_, err := b.keeper.Release(t.Context(), key, node.Ending{Succeeded: true})
		require.ErrorIs(t, err, full)
	}
}
