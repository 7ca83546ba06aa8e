package engine_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Releases, requests and cancellations race each other, in any order and in any
// mixture of transactions. Nobody is notified, and two of three follow-up transactions get
// lost. After one sweep nobody waits for what is free.
//
// Field case FC-30: The resource was free and the waiter was not woken, because its notification had been dropped as a
// duplicate (https://gitlab.com/gitlab-org/gitlab/-/issues/342123,
// https://gitlab.com/gitlab-org/gitlab/-/issues/436988).
// Here: Nobody waits at a free scope for longer than one sweep, even when every notification is lost.
func TestFC30_NobodyWaitsAtAFreeScopeForLongerThanOneSweep(t *testing.T) {
	t.Parallel()
	rounds := map[string]int{"sqlite": 50, "postgres": 25}
	for name, open := range listFixtureStores() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := rounds[name]
			if os.Getenv("LONG") != "" {
				n = 10_000
			}
			y := newQueueFixture(t, open(t), func(decide.Outcome) {}, 1, 1, 2, 4)
			over := make(chan struct{})
			var beating sync.WaitGroup
			beating.Go(func() { repeatUntil(over, time.Second, y.sendHeartbeats) })
			defer beating.Wait()
			defer close(over)
			for i := 0; i < n || i < 20*n && y.lost.Load() == 0; i++ { // by chance none may get lost
				y.runConcurrentCommands()
				y.sweepDueScopes()
				y.requireNoGrantableWaiter()
			}
			t.Logf("%d rounds, %d second looks got lost", n, y.lost.Load())
			require.NotZero(t, y.lost.Load())
		})
	}
}

// runConcurrentCommands runs up to eight random releases, cancellations and requests concurrently.
func (y *queueFixture) runConcurrentCommands() {
	held, waiting := y.readLeasesAndWaiters()
	y.losing.Store(true)
	defer y.losing.Store(false)
	var all sync.WaitGroup
	for range 1 + rand.N(8) {
		n := rand.N(10)
		switch {
		case n < 4 && len(held) > 0:
			i := rand.N(len(held))
			l := held[i]
			held = slices.Delete(held, i, i+1)
			all.Go(func() { y.releaseLease(l) })
		case n < 5 && len(waiting) > 0:
			w := waiting[rand.N(len(waiting))]
			all.Go(func() { y.cancelRequest(w) })
		case len(waiting) < 20:
			all.Go(func() { y.runAction(decide.Submit(y.newRandomRequest(time.Hour))) })
		}
	}
	all.Wait()
	y.awaitFollowUps()
}

// requireNoGrantableWaiter fails if a request waits although it is first in all of its queues, and all its units
// are free.
func (y *queueFixture) requireNoGrantableWaiter() {
	held, waiting := y.readLeasesAndWaiters()
	used, first := map[scope.Scope]int{}, map[scope.Scope]string{}
	for _, l := range held {
		used[l.Scope] += l.Units()
	}
	for _, w := range waiting { // they come in order
		for _, a := range w.ScopeRequests {
			if first[a.Scope] == "" {
				first[a.Scope] = w.ID
			}
		}
	}
	for _, w := range waiting {
		stays := slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool {
			return first[a.Scope] != w.ID || used[a.Scope]+a.Units > y.units[a.Scope]
		})
		if !stays {
			require.Fail(y.t, "forgotten", "request %s waits for %v, and all of it is free: %v", w.ID, w.ScopeRequests, used)
		}
	}
}
