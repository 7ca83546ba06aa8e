package keeper_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// forced takes a hold under which a command works, and releases its scope by force.
func (b *bench) forced() (key ownership.Key, l lease.Lease, before lease.SetVersion) {
	b.t.Helper()
	r := b.request()
	r.Binding.Work = "migrate"
	key, l = b.own(r)
	b.stored()
	before = b.at()
	l.State = lease.Draining
	l.EndReason = lease.ForceReleased
	l.EndedBy = "ann"
	l.EndDetail = "stuck since noon"
	b.tells(b.news(), []lease.Lease{l})
	require.Equal(b.t, ownership.Lost, b.term(key).State)
	b.keeper.Abandon(key) // its stream ends with the loss
	return key, l, before
}

// TestFC90_ALossIsNotAppliedWhileTheCommandWorks: the process that supervises it may stand still.
func TestFC90_ALossIsNotAppliedWhileTheCommandWorks(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l, before := b.forced()
	for range 2 {
		beat := b.link.next(beats)
		require.Equal(t, before, beat.beat.Applied, "its command works on")
		beat.answer(b.renewed())
		b.confirmed()
		b.advance(b.budget.Interval)
	}
	require.Zero(t, b.link.asked(releases), "and nothing is given back")
	b.beat()
	b.confirmed() // no heartbeat is in flight, so the next one leaves at once

	b.keeper.Silence(key)
	require.Equal(t, l.ID, b.link.next(releases).command.Release.Lease)
	require.Equal(t, b.at(), b.link.next(beats).beat.Applied)
}

// TestFC90_NobodyWaitsForACommandForEver: the authority does not, either.
func TestFC90_NobodyWaitsForACommandForEver(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]bool{"the same process": false, "after a restart": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			_, l, _ := b.forced()
			if restart {
				b.restart()
				b.register(true)
				b.tells(b.link.next(fetches), []lease.Lease{l})
			}
			b.turn()
			require.Zero(t, b.link.asked(releases))
			b.advance(b.budget.TTL + b.budget.LockDelay + time.Second)
			require.Equal(t, l.ID, b.link.next(releases).command.Release.Lease)
		})
	}
}

// TestAReleaseSaysThatNothingWorksAnyMore.
func TestAReleaseSaysThatNothingWorksAnyMore(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Binding.Work = "migrate"
	key, l := b.own(r)
	b.releasing(key)
	require.Equal(t, l.ID, b.link.next(releases).command.Release.Lease)
}

// TestFC104_NothingIsGivenAwayBeforeTheSupervisorsOfAKilledRunHaveEnded, although a connection to a
// restarted sidecar is not theirs too.
func TestFC104_NothingIsGivenAwayBeforeTheSupervisorsOfAKilledRunHaveEnded(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.request()
	r.Binding = node.Binding{Stream: true, PID: 4711, StartTime: 99, Work: "migrate"}
	key, l := b.own(r)
	b.stored()
	b.restart()
	b.register(true)
	l.State = lease.Live
	b.answerSet(l)
	b.beat()
	b.until(key, ownership.Owned)
	require.NoError(t, b.keeper.Reattach(t.Context(), key, 1000, r.Binding))
	b.keeper.Abandon(key)
	for range 3 { // a release would come in this time
		b.stored()
	}
	require.Zero(t, b.link.asked(releases), "its command works on")
	b.alive.Store(false)
	b.advance(b.budget.Interval)
	released := b.link.next(releases).command.Release
	require.Equal(t, lease.CallerGone, released.Why)
	require.Equal(t, 1, released.Unknown)
}
