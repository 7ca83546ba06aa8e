package inmemory_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// fullLab has two replicas and devices that are all held. It counts the work of the store.
type fullLab struct {
	*world
	holder, waiter session // on different replicas
	locks          lockCounter
	calls          map[string]int
}

func newFullLab(t *testing.T) *fullLab {
	const size = 64
	l := &fullLab{world: newWorld(t), calls: map[string]int{}}
	cfg := l.locks.attachTo(largeLabOf(size))
	cfg.Hook = func(p memory.Point) error {
		if p.Step == memory.StepBegin {
			l.calls[p.Call]++
		}
		return nil
	}
	l.holder, l.waiter = l.register(l.start(cfg), "holder"), l.register(l.start(cfg), "waiter")
	for range size {
		l.holder.askForAny("model=z")
	}
	l.passSeconds(3, l.holder, l.waiter)
	return l
}

func (l *fullLab) addWaiter(wait time.Duration) {
	l.clock.Advance(time.Millisecond)
	require.Equal(l.t, lease.Queued, l.waiter.acquireDevices("job", wait, "z").Code)
}

func (l *fullLab) fillQueue() {
	for range 3 * store.Heads {
		l.addWaiter(time.Hour)
	}
	l.passSeconds(3, l.holder, l.waiter)
}

// passSeconds lets so many seconds pass for each session, with sweeps of its replica.
func (w *world) passSeconds(n int, sessions ...session) {
	for range n {
		for _, s := range sessions {
			w.second(s)
		}
	}
}

func TestDeviceWaiters_CostNoStoreCallWhileNothingChanges(t *testing.T) {
	t.Parallel()
	l := newFullLab(t)
	countCalls := func() map[string]int {
		l.calls = map[string]int{}
		l.passSeconds(10, l.holder, l.waiter)
		counted := l.calls
		l.calls = map[string]int{}
		return counted
	}
	idle := countCalls()
	l.fillQueue()
	waiting := countCalls()
	require.Zero(t, waiting["Transact"])
	for call, n := range waiting {
		require.LessOrEqual(t, n, idle[call], call)
	}
}

func TestDeviceWaiters_TheUsualEventsLockAtMostOneDevice(t *testing.T) {
	t.Parallel()
	l := newFullLab(t)
	l.fillQueue()
	countLocksAfter := func(event func()) int {
		return l.locks.countLocks(func() {
			event()
			l.passSeconds(2, l.holder, l.waiter)
		})
	}
	require.Equal(t, 1, countLocksAfter(func() { l.holder.release(&l.holder.set().Leases[0]) }), "a release")
	require.Len(t, l.waiter.set().Leases, 1)
	require.Zero(t, countLocksAfter(func() { l.addWaiter(time.Second) }), "a further waiter, and its timeout")
	require.Len(t, l.waiter.set().Waiters, 3*store.Heads-1)
}

func TestDeviceWaiters_GetTheDeviceOfASilentNodeWhenItsLeaseExpires(t *testing.T) {
	t.Parallel()
	w, cfg := newWorld(t), labOf("a1")
	cfg.Timing = inmemory.DefaultTiming()
	cfg.Timing.SweepGrace = time.Hour
	r := w.start(cfg)
	silent, s := w.register(r, "silent"), w.register(r, "lab")
	silent.askForAny("model=a")
	s.acquireDevices("next", time.Hour, "a")
	w.passSeconds(int((ttl+cfg.Timing.LockDelay)/time.Second)+2, s)
	require.Equal(t, map[string]string{"a1": "next"}, s.holders())
}

// The waiter is behind those that a release loads, so only a follow-up transaction can serve it.
func TestDeviceWaiters_AreServedIfTheReplicaDiesAfterARelease(t *testing.T) {
	t.Parallel()
	w, dying := newWorld(t), labOf("a1", "b1")
	var diesAtCommit, isDead bool
	dying.Committed = func(inmemory.Outcome) { isDead = diesAtCommit }
	dying.Hook = func(memory.Point) error {
		if isDead {
			return errors.New("killed")
		}
		return nil
	}
	first, second := w.start(dying), w.start(labOf("a1", "b1"))
	s := w.register(second, "lab")
	s.askForAny("model=a")
	held := s.askForAny("model=b").Lease
	s.fillQueueHeads("a")
	w.clock.Advance(time.Millisecond)
	s.acquireDevices("last", time.Hour, "b")
	w.passRecheck(s)

	s.at, diesAtCommit = first, true
	s.release(held)
	s.at = second
	require.Empty(t, s.holders()["b1"])
	w.second(s)
	require.Equal(t, "last", s.holders()["b1"])
}

func TestDeviceWaiters_FollowAFreezeThatEndsByTime(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("a1")), "lab")
	held := s.askForAny("model=a").Lease
	s.acquireDevices("next", time.Hour, "a")
	w.passRecheck(s)
	a, _, err := s.at.Operators.CreateReservation(t.Context(), inmemory.Admin("sre"), inmemory.ReservationRequest{
		CommandID: s.at.NewID(),
		Kind:      reservation.Freeze,
		On:        "acme/device:a*",
		Why:       "demo",
		For:       40 * time.Second,
	})
	require.NoError(t, err)
	require.Equal(t, lease.Done, a.Code, a.Detail)
	w.second(s)
	require.Equal(t, lease.ScopeFrozen, s.set().Waiters[0].ParkedFor)
	s.release(held)
	w.passSeconds(35, s)
	require.Empty(t, s.holders())
	w.passSeconds(6, s)
	require.Equal(t, map[string]string{"a1": "next"}, s.holders())
}

func TestDeviceWaiters_GetADeviceThatAReloadAdds(t *testing.T) {
	t.Parallel()
	l := newLab(t, phone("a1", "model=a"))
	l.askForAny("model=a")
	l.acquireDevices("next", time.Hour, "a")
	l.passRecheck(l.session)
	l.reload(phone("a1", "model=a"), phone("a2", "model=a"))
	l.second(l.session)
	require.Equal(t, "next", l.holders()["a2"])
}

// The free list of the second replica lacks a1, because the first one has freed it.
func TestDeviceWaiters_GetADeviceThatWasSetAsideOnAnotherReplica(t *testing.T) {
	t.Parallel()
	w, cfg := newWorld(t), labOf("a1", "b1")
	first, second := w.start(cfg), w.start(cfg)
	s := w.register(second, "lab")
	held := s.askForAny("model=a").Lease
	s.askForAny("model=b")
	s.acquireDevices("both", 8*time.Second, "a", "b")
	w.clock.Advance(time.Millisecond)
	s.acquireDevices("next", time.Hour, "a")
	w.passRecheck(s)
	s.at = first
	s.release(held)
	w.passRecheck(s)
	require.Empty(t, s.holders()["a1"])
	s.at = second
	for len(s.set().Waiters) == 2 { // an expiry pause delays the timeout
		require.Less(t, w.clock.Now().Sub(held.AcquiredAt), time.Minute)
		w.second(s)
	}
	w.passRecheck(s)
	require.Equal(t, "next", s.holders()["a1"])
}

// The replica that releases a2 does not know that it is a device, so it does not lock the queue.
func TestDeviceWaiters_AreRecheckedInTheEndWithoutAnyEvent(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	outdated, current := w.start(labOf("b1")), w.start(labOf("a2", "b1"))
	s := w.register(current, "lab")
	held := s.askForAny("model=a").Lease
	s.acquireDevices("next", time.Hour, "a")
	w.passRecheck(s)
	s.at = outdated
	s.release(held)
	s.at = current
	for len(s.set().Waiters) > 0 {
		require.Less(t, w.clock.Now().Sub(held.AcquiredAt), 6*time.Minute)
		w.second(s)
	}
	require.Equal(t, "next", s.holders()["a2"])
}
