package inmemory_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

// largeLabOf adds so many rules for other scopes, and as many devices of the model z, to labOf.
func largeLabOf(size int, names ...string) inmemory.Config {
	cfg := labOf(names...)
	for i := range size - len(names) {
		cfg.Devices = append(cfg.Devices, inmemory.Device{Scope: fmt.Sprint("acme/device:z", i), Labels: map[string]string{"model": "z"}})
		cfg.Policy.Rules = append(cfg.Policy.Rules, policy.Rule{Match: fmt.Sprintf("acme/environment:team%d-*", i), QueueLimit: 50})
	}
	return cfg
}

// lockCounter knows the most devices that one transaction has locked.
type lockCounter struct{ most int }

func (c *lockCounter) attachTo(cfg inmemory.Config) inmemory.Config {
	cfg.Committed = func(o inmemory.Outcome) { c.most = max(c.most, len(o.Devices)) }
	return cfg
}

func (c *lockCounter) countLocks(work func()) int {
	c.most = 0
	work()
	return c.most
}

func (w *world) passRecheck(s session) {
	for range 3 {
		w.second(s)
	}
}

func TestDevices_AreLockedOnlyIfARequestCouldGetThem(t *testing.T) {
	t.Parallel()
	for _, size := range []int{20, 2000} {
		var c lockCounter
		w, cfg := newWorld(t), c.attachTo(largeLabOf(size, "a1", "a2", "b1"))
		s := w.register(w.start(cfg), "lab")
		require.Equal(t, 1, c.countLocks(func() { s.acquireDevices("holder", 0, "z") }), "a grant")
		s.acquireDevices("holder", 0, "a", "a", "b")
		refuse := func() { require.Equal(t, lease.Busy, s.acquireDevices("refused", 0, "a").Code) }
		require.Equal(t, 2, c.countLocks(refuse), "a refusal")

		s.acquireDevices("waiter", time.Hour, "b")
		require.Equal(t, 1, c.countLocks(func() { w.passRecheck(s) }), "a recheck")
		require.Equal(t, 2, c.countLocks(refuse), "a refusal beside a waiter")

		s.at = w.start(cfg) // it takes every device for free
		require.Equal(t, 3, c.countLocks(refuse), "a refusal after a wrong free list")
	}
}

func TestDevices_OfOtherNodesAreNotLocked(t *testing.T) {
	t.Parallel()
	cfg := largeLabOf(2000)
	for i := range cfg.Devices {
		cfg.Devices[i].Nodes = []string{fmt.Sprint("lab-", i/2)}
	}
	var c lockCounter
	w := newWorld(t)
	s := w.register(w.start(c.attachTo(cfg)), "lab-7")
	require.Equal(t, lease.Acquired, s.acquireDevices("holder", 0, "z", "z").Code)
	require.Equal(t, lease.Busy, s.acquireDevices("refused", 0, "z").Code)
	require.Equal(t, lease.Queued, s.acquireDevices("waiter", time.Hour, "z").Code)
	w.passRecheck(s)
	require.Equal(t, 2, c.most)
}

// The free list of the second replica lacks b1. The waiter is far back in the queue.
func TestDevices_ARecheckFindsWhatTheFreeListHasMissed(t *testing.T) {
	t.Parallel()
	w, cfg := newWorld(t), largeLabOf(20, "a1", "b1")
	first, second := w.start(cfg), w.start(cfg)
	s := w.register(second, "lab")
	s.acquireDevices("holder", 0, "a")
	held := s.acquireDevices("holder", 0, "b").Lease
	s.at = first
	s.release(held)
	s.at = second
	s.fillQueueHeads("a")
	w.passRecheck(s)
	require.Equal(t, lease.Queued, s.acquireDevices("late", time.Hour, "b").Code)
	w.passRecheck(s)
	require.Equal(t, "late", s.holders()["b1"])
}

// The waiter keeps a1 only as long as nobody has seen that its other device is drained.
func TestDevices_ARefusalChecksTheWaiterThatKeepsAFreeDevice(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	s := w.register(w.start(largeLabOf(20, "a1", "b1", "b2")), "lab")
	s.acquireDevices("holder", 0, "b", "b")
	s.acquireDevices("both", time.Hour, "a", "b")
	require.Equal(t, lease.Busy, s.acquireDevices("early", 0, "a").Code)
	s.drain("b1")
	s.drain("b2")
	require.Equal(t, lease.Acquired, s.acquireDevices("later", 0, "a").Code)
}

// It is not parallel, because it counts allocations.
func TestDevices_AllocateAsMuchIn2000AsIn20(t *testing.T) {
	countAllocations := func(size int) float64 {
		w := newWorld(t)
		s := w.register(w.start(largeLabOf(size, "a1")), "lab")
		s.acquireDevices("holder", 0, "a")
		s.acquireDevices("waiter", time.Hour, "a")
		return testing.AllocsPerRun(10, func() {
			s.acquireDevices("refused", 0, "a")
			s.release(s.acquireDevices("job", 0, "z").Lease)
			s.release(s.acquire(0, strings.ToLower(s.at.NewID())).Lease)
			w.passRecheck(s)
		})
	}
	few, many := countAllocations(20), countAllocations(2000)
	t.Logf("%.0f allocations with 20 devices and rules, %.0f with 2,000", few, many)
	require.InEpsilon(t, few, many, 0.1)
}
