package keeper_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// stored waits for everything that was queued for the disk.
func (b *bench) stored() {
	b.t.Helper()
	b.advance(b.budget.Interval)
	b.beat() // it leaves after its own write, which is the last
	b.confirmed()
}

// TestARestartIsUncertainUntilTheSetConfirms the same lease and epoch.
func TestARestartIsUncertainUntilTheSetConfirms(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own(b.request())
	b.stored()
	b.restart()
	require.Equal(t, ownership.Restarted, b.term(key).Reason)
	b.refused(key, gate.CodeUncertain)
	r, err := b.keeper.Registration()
	require.NoError(t, err)
	require.Equal(t, session, r.Resume)
	require.NotEqual(t, r.Nonce, r.ResumeNonce)
	b.register(true)
	b.link.next(beats).answer(b.renewed()) // nothing is applied yet: this proves nothing
	b.turn()
	b.refused(key, gate.CodeUncertain)
	l.State = lease.Live
	b.answerSet(l)
	require.Equal(t, l.Epoch, b.until(key, ownership.Owned).Epoch)
	err = b.keeper.Reattach(t.Context(), key, 1001, node.Binding{Stream: true})
	require.ErrorIs(t, err, node.ErrNoHold, "another user")
	err = b.keeper.Reattach(t.Context(), key, 1000, node.Binding{Stream: true})
	require.NoError(t, err)
}

// TestARestartOfAStreamHoldEndsItWithoutItsHolder after uncertain_after.
func TestARestartOfAStreamHoldEndsItWithoutItsHolder(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own(b.request())
	b.stored()
	b.restart()
	b.register(true)
	l.State = lease.Live
	b.answerSet(l)
	b.until(key, ownership.Owned)
	b.advance(b.budget.UncertainAfter)
	require.Equal(t, lease.CallerGone, b.link.next(releases).command.Release.Why)
}

// TestAnOrderlyStopKeepsTheLastConfirmation: the next process trusts a lease for as long as this
// one did, although no heartbeat has stored the last answer.
func TestAnOrderlyStopKeepsTheLastConfirmation(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	b.interval()
	before := b.term(key).Deadline
	b.restart()
	require.Equal(t, before, b.term(key).Deadline)
}

// TestOtherSettingsAfterARestartTrustNoLeaseForLonger: the authority counts the former ttl, and has
// not yet answered to the new margin.
func TestOtherSettingsAfterARestartTrustNoLeaseForLonger(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*lease.Budget){
		"a longer ttl":   func(b *lease.Budget) { b.TTL *= 2 },
		"a lower margin": func(b *lease.Budget) { b.Margin = lease.MarginFloor },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, _ := b.own(b.request())
			b.interval()
			before := b.term(key)
			change(&b.budget)
			b.restart()
			require.Equal(t, before.Deadline, b.term(key).Deadline)
			require.Equal(t, before.KillAt, b.term(key).KillAt)
		})
	}
}

// TestFC12_ARestartAbandonsTheHoldOfAProcessThatIsGone.
func TestFC12_ARestartAbandonsTheHoldOfAProcessThatIsGone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Binding = node.Binding{PID: 4711, StartTime: 99}
	_, l := b.own(r)
	b.stored()
	b.alive.Store(false)
	b.restart()
	b.register(true)
	released := b.link.next(releases).command.Release
	require.Equal(t, l.ID, released.Lease)
	require.Equal(t, lease.CallerGone, released.Why)
}

// TestFC13_ARestartDoesNotTakeUpWhatWasReleased, nor what was lost, although
// the authority still counts it and would confirm it.
func TestFC13_ARestartDoesNotTakeUpWhatWasReleased(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end func(*bench, ownership.Key)
		why lease.EndReason
	}{
		"released": {func(b *bench, key ownership.Key) { b.releasing(key); b.link.next(releases) }, lease.Released},
		"abandoned": {func(b *bench, key ownership.Key) {
			b.keeper.Abandon(key)
			b.link.next(releases)
		}, lease.CallerGone},
		"lost": {func(b *bench, key ownership.Key) {
			b.advance(b.budget.HardDeadline())
			b.until(key, ownership.Lost)
			b.link.next(releases)
			b.link.next(beats).answer(b.renewed()) // the session lives on
		}, lease.CallerGone},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, l := b.own(b.request())
			c.end(b, key)
			b.stored()
			b.restart()
			b.refused(key, gate.CodeNoHold)
			b.register(true)
			l.State = lease.Live
			b.answerSet(l)
			r := b.link.next(releases).command.Release
			require.Equal(t, l.ID, r.Lease)
			require.Equal(t, c.why, r.Why)
			b.refused(key, gate.CodeNoHold)
		})
	}
}

// TestI9_ARequestWhoseAnswerDiedWithTheProcessIsCancelled: the authority has it in its
// queues, and the next process learns of it from the set.
func TestI9_ARequestWhoseAnswerDiedWithTheProcessIsCancelled(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, _, err := b.keeper.Start(t.Context(), b.patiently())
	require.NoError(t, err)
	asked := b.link.next(acquires).command.Acquire // its response is on its way when the process ends
	b.restart()
	b.register(true)
	_, _, err = b.keeper.Start(t.Context(), b.patiently())
	require.NoError(t, err)
	mine := b.link.next(acquires).command.Acquire.Request
	listed := []node.QueueStatus{
		{Request: asked.Request, State: waitqueue.Waiting, Scopes: []scope.Scope{prod(t)}},
		{Request: mine, State: waitqueue.Waiting, Scopes: []scope.Scope{prod(t)}},
	}
	b.tells(b.link.next(fetches), nil, listed...)
	cancel := b.link.next(cancels)
	require.Equal(t, &node.CancelCommand{Request: asked.Request, Scopes: []scope.Scope{prod(t)}}, cancel.command.Cancel)
	b.tells(b.news(), nil, listed...) // read before the authority has taken it out
	require.Zero(t, b.link.asked(cancels), "it is cancelled once, and this process's own request not at all")
}

// TestFC104_AProcessThatDiesWhileItRegistersLeavesItsNonce to the next one,
// which the authority knows by it: neither waits for the session to run out.
func TestFC104_AProcessThatDiesWhileItRegistersLeavesItsNonce(t *testing.T) {
	t.Parallel()
	b := prepare(t)
	b.start()
	nonce := func() string {
		r, err := b.keeper.Registration()
		require.NoError(t, err)
		return r.Nonce
	}
	again := func() {
		b.clock.Advance(time.Second) // another nonce
		b.restart()
	}
	first := nonce()
	again()
	require.Equal(t, first, nonce())
	b.register(true)
	again()
	second := nonce()
	require.NotEqual(t, first, second, "the former process may have asked for something with it")
	again()
	require.Equal(t, second, nonce())
	r, err := b.keeper.Registration()
	require.NoError(t, err)
	require.Equal(t, first, r.ResumeNonce, "in case that the authority never heard of the second")
}

// TestFC56_ADamagedCacheStartsWithNothingButItsReceipts: no session to resume,
// no hold, and every epoch that it had seen.
func TestFC56_ADamagedCacheStartsWithNothingButItsReceipts(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own(b.request())
	b.stored()
	b.stop()
	require.NoError(t, os.WriteFile(filepath.Join(b.dir, "cache.db"), []byte("this is no database at all"), 0o600))
	b.start()
	b.refused(key, gate.CodeNoHold)
	r, err := b.keeper.Registration()
	require.NoError(t, err)
	require.Empty(t, r.Resume)
	require.Len(t, r.Receipts, 1)
	require.Equal(t, l.Epoch, r.Receipts[0].Epoch)
	require.Equal(t, epoch.Receipt("seal"), r.Receipts[0].Seal)
}

// TestFC99_ACopiedDirectoryResumesNothing: the first copy's session is opened
// by the authority's rule, then both a copy of its files and a restart ask to
// resume it.
//
// Field case FC-99: A data directory was copied, and both copies owned everything with equal epochs.
// Here: A session is resumed only in the same boot and with the same locked file.
func TestFC99_ACopiedDirectoryResumesNothing(t *testing.T) {
	t.Parallel()
	b := prepare(t)
	b.start()
	facts := lease.Facts{Now: b.clock.Now(), Generation: 1, Pause: lease.NoPause(), MaxTTL: time.Minute, LockDelay: b.budget.LockDelay}
	request := func(k *keeper.Keeper) lease.RegisterRequest {
		r, err := k.Registration()
		require.NoError(t, err)
		return lease.RegisterRequest{
			Session:     session,
			Node:        "node-a",
			Nonce:       r.Nonce,
			BootID:      r.BootID,
			LockFile:    r.LockFile,
			TTL:         r.TTL,
			Resume:      r.Resume,
			ResumeNonce: r.ResumeNonce,
		}
	}
	_, opened := lease.Register(facts, nil, request(b.keeper))
	require.Equal(t, lease.Registered, opened.Code)
	b.register(false)
	key, _ := b.own(b.request())
	b.stored()
	b.stop()

	clone := prepare(t)
	clone.clock = b.clock
	require.NoError(t, os.CopyFS(clone.dir, os.DirFS(b.dir)))
	b.clock.Advance(time.Second) // another nonce
	clone.start()
	asked := request(clone.keeper)
	require.Equal(t, session, asked.Resume, "it believes what it copied")
	_, refused := lease.Register(facts, opened.Session, asked)
	require.Equal(t, lease.Wait, refused.Code)
	require.Equal(t, lease.NodeConflict, refused.Reason)
	clone.refused(key, gate.CodeUncertain)

	b.start()
	_, resumed := lease.Register(facts, opened.Session, request(b.keeper))
	require.Equal(t, lease.Resumed, resumed.Code, "the same boot, the same locked file")
	_, err := cache.Acquire(filepath.Join(b.dir, "lock"))
	require.ErrorIs(t, err, cache.ErrInUse)
}

// TestAnotherSessionThanTheFormerOnesEndsWhatItHeld.
func TestAnotherSessionThanTheFormerOnesEndsWhatItHeld(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	b.stored()
	b.restart()
	cut := b.cutOf(key)
	b.register(false)
	require.Equal(t, ownership.Revoked, b.term(key).Reason)
	b.wait(cut, "not cut")
	b.refused(key, gate.CodeLost)
	require.Zero(t, b.link.asked(releases), "there is nobody to release to")
	b.restart()
	require.Empty(t, b.gate.View().Holds, "remembered beyond its session")
}

// TestI5_ARestartedHoldTrustsNoLongerThanTheFormerProcess: a set confirms only
// for what the session had left when it was read.
func TestI5_ARestartedHoldTrustsNoLongerThanTheFormerProcess(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.own(b.request())
	b.stored()
	before := b.term(key)
	b.advance(time.Second)
	b.version++
	b.keeper.Nudged(b.at())
	l.State = lease.Live
	b.link.next(fetches).set(node.Set{Version: b.at(), Remaining: b.budget.TTL / 3, Leases: []node.SetLease{{Lease: l, OwnRemaining: -1}}})
	b.eventually(func() bool { return b.keeper.Status().Version == b.at() }, "the set was not applied")
	b.advance(b.budget.Interval)
	b.link.next(beats) // its write came first; the response never does
	b.restart()
	after := b.term(key)
	require.Equal(t, ownership.Restarted, after.Reason)
	require.LessOrEqual(t, after.Deadline, before.Deadline)
	require.LessOrEqual(t, after.KillAt, before.KillAt)
}

// TestI7_ARequestOfAnEarlierReleaseIsRecognised: its cache has no digest of it.
func TestI7_ARequestOfAnEarlierReleaseIsRecognised(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.CommandID = ulid.Make().String()
	key, _ := b.own(r)
	b.stored()
	b.stop()
	c, _, err := cache.Open(cache.Config{Dir: b.dir, Now: b.clock.Now()})
	require.NoError(t, err)
	left, err := c.Load()
	require.NoError(t, err)
	held := left.Holds
	require.NotEmpty(t, held[0].Asked)
	held[0].Asked = ""
	require.NoError(t, c.Apply(held[0]))
	require.NoError(t, c.Close())
	b.start()
	again, _, err := b.keeper.Start(t.Context(), r)
	require.NoError(t, err)
	require.Equal(t, key, again)
	r.Purpose = lease.Reconcile
	_, _, err = b.keeper.Start(t.Context(), r)
	var conflict *node.CommandIDError
	require.ErrorAs(t, err, &conflict)
}
