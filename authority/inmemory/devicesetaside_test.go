package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestSetAside_KeepsOneBoardForTheQueueOfAnInstrument(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("b1", "b2", "b3", "o1")), "lab")
	loan := s.acquireDevices("loan", 0, "o").Lease
	for _, job := range []string{"first", "second", "third"} {
		w.clock.Advance(time.Millisecond)
		s.acquireDevices(job, time.Hour, "b", "o")
	}
	for name, want := range map[string]operator.ScopeStatus{"b1": operator.StatusKept, "b2": operator.StatusFree} {
		list, err := s.at.Operators.Devices(t.Context(), inmemory.Admin("ada"), operator.DeviceQuery{Scope: "acme/device:" + name})
		require.NoError(t, err)
		require.Equal(t, want, list.Rows[0].State, name)
	}
	w.clock.Advance(time.Millisecond)
	for _, want := range []lease.Code{lease.Acquired, lease.Acquired, lease.Busy} {
		require.Equal(t, want, s.acquireDevices("smoke", 0, "b").Code)
	}
	s.release(loan)
	require.Equal(t, map[string]string{"b1": "first", "o1": "first", "b2": "smoke", "b3": "smoke"}, s.holders())
}

func TestSetAside_PassesOverAJobWhoseInstrumentIsReserved(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("b1", "o1", "p1")), "lab")
	_, _, err := s.at.Operators.CreateReservation(t.Context(), inmemory.Admin("sre"), inmemory.ReservationRequest{
		CommandID: s.at.NewID(),
		Kind:      reservation.Units,
		On:        "acme/device:o1",
		Units:     1,
		Why:       "demo",
		For:       time.Minute,
	})
	require.NoError(t, err)
	s.acquireDevices("holder", 0, "p")
	s.acquireDevices("stuck", time.Hour, "o", "p")
	w.clock.Advance(time.Millisecond)
	s.acquireDevices("next", time.Hour, "b", "p")
	w.passRecheck(s)
	require.Equal(t, lease.Busy, s.acquireDevices("late", 0, "b").Code, "the board is set aside for next")

	s.release(&s.set().Leases[0])
	require.Equal(t, map[string]string{"b1": "next", "p1": "next"}, s.holders())
	for _, l := range s.set().Leases {
		s.release(&l)
	}
	w.passSeconds(65, s)
	require.Equal(t, map[string]string{"o1": "stuck", "p1": "stuck"}, s.holders())
}

var healingHook = store.ResetHook{Match: "acme/device:o1", Heals: true}

// startLabWithHook returns a lab in which the job "both" waits for the board b1 and the instrument o1. It also
// returns the lease of o1, which has the reset hook.
func startLabWithHook(w *world, hook store.ResetHook) (session, *lease.Lease) {
	cfg := labOf("b1", "o1")
	cfg.Policy.Rules = nil
	s := w.register(w.start(cfg), "lab")
	a, _, err := s.at.Nodes.Register(w.t.Context(), s.caller, inmemory.Registration{
		CommandID:  s.at.NewID(),
		Nonce:      "nonce",
		BootID:     "boot",
		TTL:        ttl,
		ResetHooks: []store.ResetHook{hook},
	})
	require.NoError(w.t, err)
	s.id = a.Session.ID
	held := s.holdDevice("o1", toWork)
	s.acquireDevices("both", time.Hour, "b", "o")
	w.passRecheck(s)
	require.Equal(w.t, lease.Busy, s.acquireDevices("early", 0, "b").Code)
	return s, held
}

func (s session) readStates() map[string]operator.ScopeStatus {
	list, err := s.at.Operators.Devices(s.t.Context(), inmemory.Admin("ada"), operator.DeviceQuery{})
	require.NoError(s.t, err)
	states := map[string]operator.ScopeStatus{}
	for _, d := range list.Rows {
		states[d.Scope.Name()] = d.State
	}
	return states
}

func TestSetAside_KeepsNothingWhileAResetFails(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s, held := startLabWithHook(w, healingHook)
	s.reportReset(held, "no power")
	w.passRecheck(s)
	require.Equal(t, lease.ScopeCleaning, s.set().Waiters[0].ParkedFor)
	require.Equal(t, operator.StatusFree, s.readStates()["b1"])
	require.Equal(t, lease.Acquired, s.acquireDevices("late", 0, "b").Code)
}

func TestSetAside_EndsWhenNoNodeBeginsTheReset(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s, held := startLabWithHook(w, healingHook)
	s.endLease(held, vanish)
	s.acquireDevices("late", time.Hour, "b")
	w.passSeconds(20, s)
	require.Equal(t, operator.StatusKept, s.readStates()["b1"], "a routine reset is no outage")
	w.passSeconds(15, s)
	require.Equal(t, map[string]string{"b1": "late"}, s.holders())
}

func TestSetAside_KeepsTheDeviceThatReturnsFromAnOutage(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s, held := startLabWithHook(w, healingHook)
	s.reportReset(held, "no power")
	w.passRecheck(s)
	s.holdDevice("b1", toWork)
	s.acquireDevices("late", time.Hour, "o")
	w.passSeconds(20, s) // until the retry is due

	s.reportReset(s.holdDevice("o1", toClean), "")
	w.passRecheck(s)
	require.Equal(t, operator.StatusKept, s.readStates()["o1"])
}

func TestSetAside_KeepsNothingWhileAnOperatorHasClosedTheInstrument(t *testing.T) {
	t.Parallel()
	for name, closing := range map[string]inmemory.ReservationRequest{
		"drain":  {Kind: reservation.Drain, Cause: reservation.Maintenance},
		"freeze": {Kind: reservation.Freeze, For: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			s, _ := startLabWithHook(w, healingHook)
			s.acquireDevices("late", time.Hour, "b")
			closing.CommandID = s.at.NewID()
			closing.On = "acme/device:o1"
			closing.Why = "repair"
			_, _, err := s.at.Operators.CreateReservation(t.Context(), inmemory.Admin("sre"), closing)
			require.NoError(t, err)
			w.passRecheck(s)
			require.Equal(t, "late", s.holders()["b1"])
		})
	}
}

func TestSetAside_KeepsNothingWhileTheInstrumentIsQuarantined(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s, held := startLabWithHook(w, store.ResetHook{Match: "acme/device:o1"})
	s.acquireDevices("late", time.Hour, "b")
	s.reportReset(held, "no power")
	w.passRecheck(s)
	require.Equal(t, map[string]operator.ScopeStatus{"b1": operator.StatusHeld, "o1": operator.StatusQuarantined}, s.readStates())
}

// The second replica takes b1 for free, so it would keep that one.
func TestSetAside_DoesNotRelyOnTheFreeList(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	cfg := labOf("b1", "b2", "o1")
	first := w.start(cfg)
	second := w.start(cfg)
	s := w.register(first, "lab")
	s.acquireDevices("holder", 0, "b", "o")
	s.acquireDevices("both", time.Hour, "b", "o")
	s.at = second
	require.Equal(t, lease.Busy, s.acquireDevices("late", 0, "b").Code)
}

func TestSetAside_MakesALaterGrantLockOnlyTheKeptDevice(t *testing.T) {
	t.Parallel()
	var c lockCounter
	w := newWorld(t)
	s := w.register(w.start(c.attachTo(largeLabOf(2000, "o1"))), "lab")
	s.acquireDevices("loan", 0, "o")
	for _, job := range []string{"first", "second", "third"} {
		s.acquireDevices(job, time.Hour, "z", "o")
	}
	w.passRecheck(s)
	grant := func() { require.Equal(t, lease.Acquired, s.acquireDevices("smoke", 0, "z").Code) }
	require.Equal(t, 2, c.countLocks(grant))
}

// acquireWhileHolding asks for any device of each model, from a process that holds the named devices.
func (s session) acquireWhileHolding(job string, held []string, models ...string) lease.Answer {
	r := s.deviceRequest(job, time.Hour, models...)
	for _, name := range held {
		r.HeldDevices = append(r.HeldDevices, "acme/device:"+name)
	}
	return s.acquireAsGiven(r)
}

// startLabWithKeptBoard keeps b1 for a job that waits for o1. The instruments o1 and p1 are held.
func startLabWithKeptBoard(t *testing.T) (*world, session) {
	w := newWorld(t)
	s := w.register(w.start(labOf("b1", "o1", "p1")), "lab")
	s.holdDevice("o1", inmemory.Acquisition{Lineage: "outer"})
	s.holdDevice("p1", toWork)
	s.acquireDevices("both", time.Hour, "b", "o")
	w.passRecheck(s)
	return w, s
}

func TestKeptDevice_GoesToTheProcessThatItsJobWaitsFor(t *testing.T) {
	t.Parallel()
	w, s := startLabWithKeptBoard(t)
	s.fillQueueHeads("b")
	w.clock.Advance(time.Millisecond)
	require.Equal(t, lease.Acquired, s.acquireWhileHolding("test", []string{"o1"}, "b").Code)
}

func TestKeptDevice_GoesToAnotherProcessOnlyInACycle(t *testing.T) {
	t.Parallel()
	w, s := startLabWithKeptBoard(t)
	s.acquireWhileHolding("other", []string{"p1"}, "b")
	w.passRecheck(s)
	require.Equal(t, operator.StatusKept, s.readStates()["b1"])

	s.acquireWhileHolding("awaited", []string{"o1"}, "p")
	w.passRecheck(s)
	require.Equal(t, "other", s.holders()["b1"])
}

func TestKeptDevice_GoesToANestedJobOnAnotherNode(t *testing.T) {
	t.Parallel()
	w, s := startLabWithKeptBoard(t)
	remote := w.register(s.at, "remote")
	r := remote.deviceRequest("inner", time.Hour, "b")
	r.Lineage = "outer/inner"
	require.Equal(t, lease.Acquired, remote.acquireAsGiven(r).Code)
}
