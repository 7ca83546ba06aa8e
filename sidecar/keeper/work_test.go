package keeper_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// TestFC12_WorkThatARebootInterruptedIsUnknown, once, however often the sidecar starts.
func TestFC12_WorkThatARebootInterruptedIsUnknown(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Binding = node.Binding{Stream: true, Work: "migrate"}
	_, l := b.own(r)
	b.stored()
	b.boot += "-next"
	for range 2 {
		b.restart()
		open, unknown := b.journal.Counts(l.ID)
		require.Equal(t, []int{0, 1}, []int{open, unknown})
	}
}

// TestFC12_WorkOfACallerThatDiedWhileTheSidecarWasAwayIsUnknown.
func TestFC12_WorkOfACallerThatDiedWhileTheSidecarWasAwayIsUnknown(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Binding = node.Binding{PID: 4711, StartTime: 99, Work: "migrate"}
	b.own(r)
	b.stored()
	b.alive.Store(false)
	b.restart()
	b.register(true)
	released := b.link.next(releases).command.Release
	require.Equal(t, lease.CallerGone, released.Why)
	require.Equal(t, 1, released.Unknown)
}

// TestFC12_WorkThatIsKilledWithItsLeaseIsUnknown: a database goes on with what a killed client has
// asked for. A command that has ended by itself leaves nothing behind.
func TestFC12_WorkThatIsKilledWithItsLeaseIsUnknown(t *testing.T) {
	t.Parallel()
	for name, unknown := range map[string]int{"killed": 1, "ended by itself": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, _, _ := b.forced()
			if unknown == 0 {
				require.Equal(t, ownership.Lost, b.final(b.releasing(key)).State)
			}
			b.keeper.Silence(key)
			require.Equal(t, unknown, b.link.next(releases).command.Release.Unknown)
		})
	}
}

// TestFC12_AReleaseDuringAStandstillCounts, although the sidecar hears of the end of its caller first.
func TestFC12_AReleaseDuringAStandstillCounts(t *testing.T) {
	t.Parallel()
	for name, unknown := range map[string]int{"killed": 1, "ended by itself": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			r := b.request()
			r.Binding.Work = "migrate"
			key, _ := b.own(r)
			b.clock.Advance(b.budget.TTL + b.budget.LockDelay + time.Minute)
			b.keeper.Abandon(key)
			b.keeper.Silence(key)
			b.turn()
			require.Zero(t, b.link.asked(releases))
			if unknown == 0 {
				require.Equal(t, ownership.Lost, b.final(b.releasing(key)).State)
			} else {
				b.advance(time.Second)
			}
			require.Equal(t, unknown, b.link.next(releases).command.Release.Unknown)
		})
	}
}

// TestI6_KilledWorkIsDurableBeforeItsHoldIsDeleted: otherwise a crash leaves no trace of it.
func TestI6_KilledWorkIsDurableBeforeItsHoldIsDeleted(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _, _ := b.forced()
	before := b.commits.Load()
	b.keeper.Silence(key)
	b.link.next(releases)
	again := node.Registered{Session: "another session", LockDelay: b.budget.LockDelay}
	require.NoError(t, b.keeper.Registered(t.Context(), again)) // it returns after a write of the cache
	require.Greater(t, b.commits.Load(), before)
}

// TestFC12_WorkThatWasNotStoredIsNotConfirmedToARetry: a crash would leave no trace of it.
func TestFC12_WorkThatWasNotStoredIsNotConfirmedToARetry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.own(b.request())
	require.NoError(t, b.cache.Close())
	for range 2 {
		require.Error(t, b.keeper.Reattach(t.Context(), key, 1000, node.Binding{Stream: true, Work: "migrate"}))
	}
}
