package inmemory_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// countIdle counts the devices that the view shows as free and as kept, by model.
func (s session) countIdle() (free, kept map[string]int) {
	list, err := s.at.People.Devices(s.t.Context(), inmemory.Admin("ada"), operator.DeviceQuery{})
	require.NoError(s.t, err)
	free = map[string]int{}
	kept = map[string]int{}
	for _, d := range list.Rows {
		if d.State == operator.DeviceFree {
			free[d.Labels.Value("model")]++
		}
		if d.State == operator.DeviceKept {
			kept[d.Labels.Value("model")]++
		}
	}
	return free, kept
}

func TestSetAside_KeepsOneBoardForTheQueueOfAnInstrument(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(labOf("b1", "b2", "b3", "o1")), "lab")
	loan := s.acquireDevices("loan", 0, "o").Lease
	for _, job := range []string{"first", "second", "third"} {
		w.clock.Advance(time.Millisecond)
		s.acquireDevices(job, time.Hour, "b", "o")
	}
	for name, want := range map[string]operator.DeviceState{"b1": operator.DeviceKept, "b2": operator.DeviceFree} {
		list, err := s.at.People.Devices(t.Context(), inmemory.Admin("ada"), operator.DeviceQuery{Scope: "acme/device:" + name})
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
	_, _, err := s.at.People.CreateReservation(t.Context(), inmemory.Admin("sre"), inmemory.Promise{
		CommandID: s.at.NewID(), Kind: reservation.Units, On: "acme/device:o1", Units: 1, Why: "demo", For: time.Minute,
	})
	require.NoError(t, err)
	s.acquireDevices("holder", 0, "p")
	s.acquireDevices("stuck", time.Hour, "o", "p")
	w.clock.Advance(time.Millisecond)
	s.acquireDevices("next", time.Hour, "b", "p")
	w.passRecheck(s)
	require.Equal(t, lease.Busy, s.acquireDevices("late", 0, "b").Code, "the board is kept for next")

	s.release(&s.set().Leases[0])
	require.Equal(t, map[string]string{"b1": "next", "p1": "next"}, s.holders())
	for _, l := range s.set().Leases {
		s.release(&l)
	}
	w.passSeconds(65, s)
	require.Equal(t, map[string]string{"o1": "stuck", "p1": "stuck"}, s.holders())
}

func TestSetAside_KeepsNothingWhileAResetFails(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	cfg := labOf("b1", "o1")
	cfg.Policy.Rules = nil
	s := w.register(w.start(cfg), "lab")
	hooks := []store.ResetHook{{Match: "acme/device:o1", Heals: true}}
	a, _, err := s.at.Nodes.Register(t.Context(), s.caller, inmemory.Registration{
		CommandID: s.at.NewID(), Nonce: "nonce", BootID: "boot", TTL: ttl, ResetHooks: hooks,
	})
	require.NoError(t, err)
	s.id = a.Session.ID
	held := s.acquireDevices("holder", 0, "o").Lease
	s.acquireDevices("both", time.Hour, "b", "o")
	w.passRecheck(s)
	require.Equal(t, lease.Busy, s.acquireDevices("early", 0, "b").Code)

	ref := inmemory.Ref{Request: s.request(), Scope: held.Scope.String(), Lease: held.ID, Epoch: held.Epoch}
	_, _, err = s.at.Nodes.Cleaned(t.Context(), s.caller, ref, nodes.Ending{Why: lease.Released}, "no power")
	require.NoError(t, err)
	w.passRecheck(s)
	require.Equal(t, lease.ScopeCleaning, s.set().Waiters[0].ParkedFor)
	require.Equal(t, lease.Acquired, s.acquireDevices("late", 0, "b").Code)
}

// predictKept applies the rule to counts of idle devices. It fails if a waiter could start.
func predictKept(t testing.TB, idle map[string]int, waiters []waitqueue.Waiter) map[string]int {
	total := map[string]int{"a": 3, "b": 2, "o": 1}
	left := maps.Clone(idle)
	kept := map[string]int{}
	hasLine := map[string]bool{}
	slices.SortFunc(waiters, func(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) })
	for _, w := range waiters {
		needs := map[string]int{}
		for _, ask := range w.Devices {
			needs[ask.Labels.Value("model")]++
		}
		isFirst := true
		lacksDevice := false
		for model, n := range needs {
			if n > left[model] {
				lacksDevice = true
				needsKept := n > total[model]-kept[model]
				isFirst = isFirst && !hasLine[model] && !needsKept
				hasLine[model] = true
			}
		}
		require.True(t, lacksDevice, "job %s waits beside its devices", w.Holder.ID)
		for model, n := range needs {
			if n = min(n, left[model]); isFirst && n > 0 {
				kept[model] += n
				left[model] -= n
			}
		}
	}
	return kept
}

// randomLab has one session, which sends each command to a random replica.
type randomLab struct {
	*world
	s        session
	replicas []*inmemory.Replica
	dice     *rand.Rand
	jobs     int
}

func (l *randomLab) submitJob(models ...string) {
	l.clock.Advance(time.Millisecond)
	l.jobs++
	l.s.at = l.replicas[l.dice.IntN(len(l.replicas))]
	code := l.s.acquireDevices(fmt.Sprint(l.jobs), time.Hour, models...).Code
	require.Contains(l.t, []lease.Code{lease.Acquired, lease.Queued}, code)
}

// endJob releases the devices of the job that has held them for longest, or of a random one.
func (l *randomLab) endJob(isOldest bool) {
	leases := l.s.set().Leases
	if len(leases) == 0 {
		return
	}
	chosen := leases[l.dice.IntN(len(leases))]
	if isOldest {
		chosen = slices.MinFunc(leases, func(a, b lease.Lease) int { return a.AcquiredAt.Compare(b.AcquiredAt) })
	}
	l.s.at = l.replicas[l.dice.IntN(len(l.replicas))]
	for _, held := range leases {
		if held.Holder == chosen.Holder {
			l.clock.Advance(time.Millisecond)
			l.s.release(&held)
		}
	}
}

// checkSetAside lets the rechecks pass, and compares the view and the grants with the rule.
func (l *randomLab) checkSetAside() {
	l.passRecheck(l.s)
	l.passRecheck(l.s)
	free, kept := l.s.countIdle()
	idle := maps.Clone(free)
	for model, n := range kept {
		idle[model] += n
	}
	require.Equal(l.t, predictKept(l.t, idle, l.s.set().Waiters), kept)
	for model := range kept {
		if free[model] == 0 && len(l.replicas) == 1 { // an outdated free list can keep the wrong device
			require.Equal(l.t, lease.Busy, l.s.acquireDevices("probe", 0, model).Code, "a kept device was granted")
		}
	}
}

func TestSetAside_FollowsTheRuleAndStarvesNoRandomJob(t *testing.T) {
	t.Parallel()
	names := []string{"a1", "a2", "a3", "b1", "b2", "o1"}
	for seed := range uint64(16) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			l := &randomLab{world: newWorld(t), dice: rand.New(rand.NewPCG(seed, 0))}
			for range 1 + seed%2 {
				l.replicas = append(l.replicas, l.start(labOf(names...)))
			}
			l.s = l.register(l.replicas[0], "lab")
			for range 50 {
				if l.dice.IntN(5) < 2 {
					l.endJob(false)
				} else {
					var models []string
					for _, i := range l.dice.Perm(len(names))[:1+l.dice.IntN(3)] {
						models = append(models, names[i][:1])
					}
					l.submitJob(models...)
				}
				l.checkSetAside()
			}

			// Small jobs keep coming, and would take every device that is not set aside.
			end := l.clock.Now()
			isOld := func(w waitqueue.Waiter) bool { return w.EnqueuedAt.Before(end) }
			for step := 0; slices.ContainsFunc(l.s.set().Waiters, isOld); step++ {
				require.Less(t, step, 50*len(names), "a job starves")
				l.submitJob(names[l.dice.IntN(len(names))][:1])
				l.endJob(true)
				l.checkSetAside()
			}
		})
	}
}
