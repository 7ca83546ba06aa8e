package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// settled is when the pause that begins at the start is over for these nodes.
const settled = ttl + lockDelay + 2*time.Second

// Field case FC-24: Setting the server's clock expired or revived every lock
// (https://github.com/valkey-io/valkey/issues/2651, https://github.com/etcd-io/etcd/issues/12291).
// Here: A step of the store's clock in either direction makes no second owner and no mass loss.
func TestFC24_SteppedClockMakesNoSecondOwnerAndNoMassLoss(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]time.Duration{"ahead": time.Hour, "back": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			prod := environmentScope(t, "prod")
			a, b := registerNode(t, w.eng, "node-a"), registerNode(t, w.eng, "node-b")
			w.advanceTime(settled, a, b)
			require.Equal(t, lease.Acquired, acquireScope(t, w.eng, a, prod).Code)
			w.advanceTime(5*time.Second, a, b)

			w.clock.StepWall(step)
			// The very next transaction is the one that must know: the settle of
			// a sweep, then a request of somebody whose heartbeat came through.
			require.Len(t, w.settleAndListLeases(prod), 1, "no mass loss")
			sendHeartbeat(t, w.eng, b)
			require.Equal(t, lease.Busy, acquireScope(t, w.eng, b, prod).Code, "no second owner")
			w.advanceTime(settled, a, b)
			held := w.settleAndListLeases(prod)
			require.Len(t, held, 1)
			require.Equal(t, a.epoch, held[0].Epoch, "the holder kept its lease through it all")

			a.beating = false
			w.advanceTime(ttl+lockDelay+time.Second, a, b)
			got := acquireScope(t, w.eng, b, prod)
			require.Equal(t, lease.Acquired, got.Code, "no hour of standstill: %s", got.Detail)
			require.Greater(t, b.epoch, a.epoch)
		})
	}
}

func TestFC24_DeadHolderDuringAStepIsReplacedAfterThePause(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]time.Duration{"ahead": time.Hour, "back": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			prod := environmentScope(t, "prod")
			a, b := registerNode(t, w.eng, "node-a"), registerNode(t, w.eng, "node-b")
			w.advanceTime(settled, a, b)
			acquireScope(t, w.eng, a, prod)
			a.beating = false
			w.clock.StepWall(step)
			w.advanceTime(ttl, a, b)
			require.Equal(t, lease.Busy, acquireScope(t, w.eng, b, prod).Code)
			w.advanceTime(lockDelay+2*time.Second, a, b)
			require.Equal(t, lease.Acquired, acquireScope(t, w.eng, b, prod).Code)
		})
	}
}

// Field case FC-101: The store's clock was an hour ahead while a replica started, and was then corrected.
// Here: An expiry pause avoids both a mass loss and an hour without grants.
func TestFC101_ClockAheadWhileTheReplicaStartsAndCorrectedAfterwards(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	prod := environmentScope(t, "prod")
	a, b := registerNode(t, w.eng, "node-a"), registerNode(t, w.eng, "node-b")
	w.advanceTime(settled, a, b)
	acquireScope(t, w.eng, a, prod)

	w.eng.Close()
	require.NoError(t, w.store.Close())
	w.clock.StepWall(time.Hour)
	w.clock.Advance(2 * time.Second)
	w.store = w.files.openStore(t, w.clock)
	w.eng = startEngine(t, w.store, newOptions(w.clock))

	require.Len(t, w.settleAndListLeases(prod), 1, "everybody looks expired; nobody is")
	require.Equal(t, lease.Renewed, sendHeartbeat(t, w.eng, b).Code)
	require.Equal(t, lease.Busy, acquireScope(t, w.eng, b, prod).Code)
	w.advanceTime(3*time.Second, a, b)

	w.clock.StepWall(-time.Hour)
	require.Len(t, w.settleAndListLeases(prod), 1, "nor is it after the correction")
	w.advanceTime(settled, a, b)
	held := w.settleAndListLeases(prod)
	require.Len(t, held, 1)
	require.Equal(t, a.epoch, held[0].Epoch)

	a.beating = false
	w.advanceTime(ttl+lockDelay+time.Second, a, b)
	require.Equal(t, lease.Acquired, acquireScope(t, w.eng, b, prod).Code, "no hour of standstill")
}

// Field case FC-08: An expired lease still blocked others, because the clean-up had failed once
// (https://github.com/etcd-io/etcd/issues/9935).
// Here: Expiry does not depend on the sweeper. An expired scope can be acquired when the sweeper is dead.
func TestFC08_ExpiredScopeIsAcquiredWithoutASweeper(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	prod := environmentScope(t, "prod")
	a, b := registerNode(t, w.eng, "node-a"), registerNode(t, w.eng, "node-b")
	w.advanceTime(settled, a, b)
	acquireScope(t, w.eng, a, prod)
	for range int((ttl + lockDelay) / time.Second) { // only b's heartbeats, nobody sweeps
		w.clock.Advance(time.Second)
		sendHeartbeat(t, w.eng, b)
	}
	require.Equal(t, lease.Busy, acquireScope(t, w.eng, b, prod).Code)
	w.clock.Advance(time.Second)
	require.Equal(t, lease.Acquired, acquireScope(t, w.eng, b, prod).Code)
}

// Field case FC-07: A stalled leader revoked leases that others had renewed
// (https://github.com/etcd-io/etcd/issues/15247).
// Here: A replica of the authority that was paused revokes nothing that is live.
func TestFC07_StalledReplicaRevokesNothingThatIsLive(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	prod := environmentScope(t, "prod")
	a, b := registerNode(t, w.eng, "node-a"), registerNode(t, w.eng, "node-b")
	w.advanceTime(settled, a, b)
	acquireScope(t, w.eng, a, prod)
	w.clock.Sleep(3 * ttl) // stopped as a process: nobody could renew through it
	require.Len(t, w.settleAndListLeases(prod), 1)
	require.Equal(t, lease.Renewed, sendHeartbeat(t, w.eng, a).Code)
	sendHeartbeat(t, w.eng, b)
	require.Equal(t, lease.Busy, acquireScope(t, w.eng, b, prod).Code)
}

func TestI2_SteppedClockNeverRepeatsAnEpoch(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	prod := environmentScope(t, "prod")
	a := registerNode(t, w.eng, "node-a")
	w.advanceTime(settled, a)
	last := acquireScope(t, w.eng, a, prod).Epoch
	for _, step := range []time.Duration{time.Hour, -2 * time.Hour} {
		w.clock.StepWall(step)
		w.eng.Close()
		require.NoError(t, w.store.Close())
		w.store = w.files.openStore(t, w.clock)
		w.eng = startEngine(t, w.store, newOptions(w.clock))
		a.beating = false
		next := registerSuccessor(t, w, a)
		w.advanceTime(settled, next)
		got := acquireScope(t, w.eng, next, prod)
		require.Equal(t, lease.Acquired, got.Code, got.Detail)
		require.Greater(t, got.Epoch, last)
		last, a = got.Epoch, next
	}
}

// registerSuccessor gives the dead node a successor on another machine.
func registerSuccessor(t *testing.T, w *world, dead *node) *node {
	t.Helper()
	return registerNode(t, w.eng, dead.name+"x")
}
