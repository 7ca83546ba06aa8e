package engine_test

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Many clients ask for random sets of scopes and units. They wait, cancel or time out, and
// release in any order. No request is left waiting, a set is granted as a whole or not at
// all, and no scope ever exceeds its units.
func TestFC35_I1_I8_RandomSetsAreNeverStuckNorHeldInPart(t *testing.T) {
	t.Parallel()
	steps := map[string]int64{"sqlite": 500, "postgres": 800}
	for name, open := range listFixtureStores() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := &setWorkload{steps: steps[name], ends: map[string]int{}}
			customers := 30
			if os.Getenv("LONG") != "" {
				m.steps, customers = 100_000, 100
			}
			m.queueFixture = newQueueFixture(t, open(t), m.notifyClients, slices.Repeat([]int{1, 1, 1, 2, 3, 5}, 8)...)
			m.runClients(customers)
			m.requireAllReleased()
			t.Logf("%d steps, %d requests: %v", m.taken.Load(), len(m.requests), m.ends)
		})
	}
}

// setWorkload runs many concurrent clients on a queueFixture.
type setWorkload struct {
	*queueFixture
	steps int64
	taken atomic.Int64
	told  sync.Map // by request: a channel that gets the request when its wait has ended

	mu       sync.Mutex
	requests []waitqueue.Waiter
	ends     map[string]int
}

// notifyClients tells the clients whose waits a commit has ended, as a replica does.
func (m *setWorkload) notifyClients(out decide.Outcome) {
	for _, w := range out.Served {
		if heard, ok := m.told.Load(w.ID); ok {
			heard.(chan waitqueue.Waiter) <- w
		}
	}
}

func (m *setWorkload) runClients(clients int) {
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for m.taken.Load() < m.steps && !m.t.Failed() {
				m.acquireAndRelease()
			}
		})
	}
	closed := make(chan struct{})
	go func() { all.Wait(); close(closed) }()
	var others sync.WaitGroup
	others.Go(func() { repeatUntil(closed, time.Second, m.sendHeartbeats) })
	repeatUntil(closed, 100*time.Millisecond, func() {
		m.sweepDueScopes()
		m.requireWithinUnits()
	})
	others.Wait()
}

// repeatUntil calls do at an interval, until over is closed.
func repeatUntil(over <-chan struct{}, every time.Duration, do func()) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-over:
			return
		case <-tick.C:
			do()
		}
	}
}

// acquireAndRelease submits one request, and releases what it was granted.
func (m *setWorkload) acquireAndRelease() {
	r := m.newRandomRequest(5 * time.Minute)
	hasty := rand.N(10) == 0
	if hasty {
		r.Wait = time.Duration(rand.N(50)) * time.Millisecond
	}
	heard := make(chan waitqueue.Waiter, 1)
	m.told.Store(r.Waiter.ID, heard)
	defer m.told.Delete(r.Waiter.ID)
	end := "at once"
	a := m.runCountedAction(decide.Submit(r))
	if a.Code == lease.Queued {
		if rand.N(10) == 0 {
			m.runCountedAction(decide.Cancel(r.Waiter.Scopes(), r.Waiter.Session, r.Nonce, r.Waiter.ID))
		}
		w := <-heard
		end = string(w.State) + " " + string(w.Reason)
		if w.Reason == lease.WaitOver && !hasty {
			m.t.Errorf("request %s was forgotten: %s", w.ID, w.Detail)
		}
	} else if a.Code != lease.Acquired {
		end = string(a.Code) + " " + string(a.Reason)
	}
	m.releaseGrants(r.Waiter)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ends[end]++
	m.requests = append(m.requests, r.Waiter)
}

func (m *setWorkload) runCountedAction(a decide.Action) lease.Answer {
	m.taken.Add(1)
	return m.runAction(a)
}

// releaseGrants releases what a request got, as its session's set has it.
func (m *setWorkload) releaseGrants(w waitqueue.Waiter) {
	set, err := m.store.Set(context.Background(), w.Session, nil)
	if err != nil {
		m.t.Errorf("set: %v", err)
	}
	var all sync.WaitGroup
	for _, l := range set.Leases {
		if slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool { return a.Lease == l.ID }) {
			m.taken.Add(1)
			all.Go(func() { m.releaseLease(l) })
		}
	}
	all.Wait()
}

// requireHistoryWithinUnits checks in the history of each scope that it never had more units held than it has (I1).
func (m *setWorkload) requireHistoryWithinUnits(all []lease.Lease) {
	type change struct {
		at    time.Time
		units int
	}
	changes := map[scope.Scope][]change{}
	for _, l := range all {
		changes[l.Scope] = append(changes[l.Scope], change{l.AcquiredAt, l.Units()}, change{l.EndedAt, -l.Units()})
	}
	full := 0
	for s, of := range changes {
		slices.SortFunc(of, func(a, b change) int { return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.units, b.units)) })
		used := 0
		for _, c := range of {
			used += c.units
			require.LessOrEqual(m.t, used, m.units[s], "%s at %s (I1)", s, c.at)
			if used == m.units[s] {
				full++
			}
		}
	}
	require.NotZero(m.t, full, "no scope was ever full: that proves nothing")
}

// requireWithinUnits checks that no scope has more units held now than it has.
func (m *setWorkload) requireWithinUnits() {
	held, err := m.store.Leases(context.Background(), store.LeaseFilter{})
	require.NoError(m.t, err)
	used := map[scope.Scope]int{}
	for _, l := range held {
		used[l.Scope] += l.Units()
		if used[l.Scope] > m.units[l.Scope] {
			require.Fail(m.t, "I1", "%s has %d units, and %d are held", l.Scope, m.units[l.Scope], used[l.Scope])
		}
	}
}

// requireAllReleased checks that no request waits and no lease is held. Each request must have got all of its
// scopes at the same moment, or none.
func (m *setWorkload) requireAllReleased() {
	held, waiting := m.readLeasesAndWaiters()
	require.Empty(m.t, held)
	require.Empty(m.t, waiting)
	all, err := m.store.Leases(context.Background(), store.LeaseFilter{Ended: true})
	require.NoError(m.t, err)
	m.requireHistoryWithinUnits(all)
	granted := map[string]lease.Lease{}
	for _, l := range all {
		granted[l.ID] = l
	}
	for _, w := range m.requests {
		first, had := granted[w.ScopeRequests[0].Lease]
		for _, a := range w.ScopeRequests {
			l, ok := granted[a.Lease]
			require.Equal(m.t, had, ok, "request %s had a part (I8)", w.ID)
			require.Equal(m.t, first.AcquiredAt, l.AcquiredAt)
			require.Equal(m.t, had, l.Units() == a.Units)
		}
	}
}
