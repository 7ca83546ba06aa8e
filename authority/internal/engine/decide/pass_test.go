package decide_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	passFor = 5 * time.Second
	maxHold = 4 * time.Second
)

// letPass gives scopes a policy with pass_for.
func (w *world) letPass(d time.Duration, scopes ...scope.Scope) {
	for _, sc := range scopes {
		p := w.policies[sc]
		p.PassFor = d
		w.policies[sc] = p
	}
}

// copyPassFor copies into a request what the policies say about passing.
func (w *world) copyPassFor(v *waitqueue.Waiter) {
	for i, a := range v.ScopeRequests {
		v.ScopeRequests[i].PassFor = w.policies[a.Scope].PassFor
	}
}

// Short jobs come faster than they are served and hold for up to max_hold, so the scopes of a set
// are seldom free together. After each step every grant has kept the rule, and every request that
// the rule allows is granted, without a sweep.
//
// Promise: With pass_for, a request for one scope can pass a request for several only for that long. A job that has
// passed holds its scope for at most max_hold.
// Limit: Stopping that job takes up to its TTL and the lock delay. It can hand the scope on, or keep it for its
// pipeline.
func TestFC34_ASetIsPassedOnlyWithinItsBound(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := passingWorkload{randomWorkload: newRandomWorkload(t, seed), rng: rand.New(rand.NewPCG(seed, 34)), passed: map[string][]string{}}
			p.letPass(passFor, p.scopes[1:]...)
			for range 800 {
				p.runStep()
			}
			require.Greater(t, p.count["passes"], 10, "too few passes to show anything")
			require.Greater(t, p.count["sets granted after they were passed"], 2)
		})
	}
}

type passingWorkload struct {
	*randomWorkload
	rng    *rand.Rand
	passed map[string][]string // by set, the leases of those that have passed it
}

func (p *passingWorkload) runStep() {
	p.now = p.now.Add(time.Duration(p.rng.IntN(500)) * time.Millisecond)
	p.sendHeartbeats(p.nodes...)
	for _, sc := range p.scopes {
		for _, l := range p.leasesOf(sc) {
			if p.now.Sub(l.AcquiredAt) >= maxHold || p.rng.IntN(8) == 0 {
				p.runAndCheck(func() { p.releaseLease(l) })
			}
		}
	}
	n := p.rng.IntN(20)
	switch {
	case n < 2 || len(p.waiters) > 16:
		p.runAndCheck(p.cancelRandomRequest)
	case n < 4:
		p.runAndCheck(func() { p.submitRandomRequest(2 + p.rng.IntN(2)) })
	case n < 15:
		p.runAndCheck(func() { p.submitRandomRequest(1) })
	}
	for id, leases := range p.passed {
		set := p.waiters[id]
		if set.State == waitqueue.Waiting && p.now.Sub(set.Placed()) > passFor+maxHold {
			isHeld := func(id string) bool {
				_, held := p.leases[id]
				return held
			}
			require.False(p.t, slices.ContainsFunc(leases, isHeld), "%s waits beyond the bound for a job that passed it", id)
		}
	}
}

func (p *passingWorkload) submitRandomRequest(scopes int) {
	var wanted []waitqueue.ScopeRequest
	for _, i := range p.rng.Perm(len(p.scopes))[:scopes] {
		wanted = append(wanted, waitqueue.ScopeRequest{Scope: p.scopes[i], Units: 1 + p.rng.IntN(p.policies[p.scopes[i]].Slots())})
	}
	p.submitRequest(p.nodes[0], time.Hour, p.copyPassFor, wanted...)
}

// runAndCheck runs one event and its follow-up transactions, and checks the grants.
func (p *passingWorkload) runAndCheck(event func()) {
	before := maps.Clone(p.leases)
	minted := p.minted
	event()
	p.runFollowUps()
	for id, l := range p.leases {
		if _, old := before[id]; !old {
			p.checkPassingRule(l, p.minted > minted)
		}
	}
	for _, v := range p.waiters {
		if v.State == waitqueue.Granted && len(p.passed[v.ID]) > 0 {
			p.count["sets granted after they were passed"]++
		}
		if v.State == waitqueue.Waiting && p.isGrantable(v) {
			p.t.Fatalf("%s waits for %v, and the rule allows its grant", v.ID, v.Scopes())
		}
	}
	p.checkInvariants()
}

// checkPassingRule checks a new lease against the requests that still wait for its scope.
func (p *passingWorkload) checkPassingRule(l lease.Lease, arrival bool) {
	granted, waited := p.waiters["R"+l.ID[1:7]]
	require.True(p.t, waited || arrival)
	for _, v := range p.waitersOf(l.Scope) {
		if waited && v.Key().Compare(granted.Key()) > 0 {
			return
		}
		_, second := p.leases[l.ID[:7]+".1"]
		require.False(p.t, second, "the set of %s has passed %s", l.ID, v.ID)
		require.True(p.t, p.mayBePassed(v, l.Scope), "%s has passed %s after %s", l.ID, v.ID, p.now.Sub(v.EnqueuedAt))
		p.passed[v.ID] = append(p.passed[v.ID], l.ID)
		p.count["passes"]++
	}
}

func (p *passingWorkload) mayBePassed(v waitqueue.Waiter, sc scope.Scope) bool {
	return len(v.ScopeRequests) > 1 && p.now.Sub(v.EnqueuedAt) < p.policies[sc].PassFor
}

// isGrantable reports whether v fits, and waits behind nothing that it may not pass.
func (p *passingWorkload) isGrantable(v waitqueue.Waiter) bool {
	for _, a := range v.ScopeRequests {
		used := a.Units
		for _, l := range p.leasesOf(a.Scope) {
			used += l.Units()
		}
		queue := p.waitersOf(a.Scope)
		before := queue[:slices.IndexFunc(queue, func(other waitqueue.Waiter) bool { return other.ID == v.ID })]
		blocks := func(other waitqueue.Waiter) bool { return len(v.ScopeRequests) > 1 || !p.mayBePassed(other, a.Scope) }
		if used > p.policies[a.Scope].Slots() || len(before) >= store.Heads || slices.ContainsFunc(before, blocks) {
			return false
		}
	}
	return true
}

// newWorldWithWaitingSets returns a world in which b is held, and so many sets wait for a and b.
func newWorldWithWaitingSets(n int) (w *world, a scope.Scope, sets []string) {
	w = newWorld()
	w.openSessions("n")
	a, b := w.addScope("a", 1), w.addScope("b", 1)
	w.letPass(time.Minute, a)
	w.submitWaiting("n", nil, b)
	for range n {
		id, _ := w.submitWaiting("n", w.copyPassFor, a, b)
		sets = append(sets, id)
	}
	return w, a, sets
}

func TestARequestPassesAsSoonAsItIsAmongTheFirstOfItsQueue(t *testing.T) {
	t.Parallel()
	w, a, sets := newWorldWithWaitingSets(store.Heads)
	short, answer := w.submitWaiting("n", nil, a)
	require.Equal(t, lease.Queued, answer.Code)
	w.runActions(decide.Cancel(w.waiters[sets[3]].Scopes(), "n", "nonce-n", sets[3]))
	w.runFollowUps()
	require.Equal(t, waitqueue.Granted, w.waiters[short].State)
}

func TestARequestThatCannotWaitPassesRightAfterARelease(t *testing.T) {
	t.Parallel()
	w, a, _ := newWorldWithWaitingSets(1)
	_, first := w.submitRequest("n", 0, nil, askOneUnitEach(a)...)
	w.releaseLease(*first.Lease) // leaves the turn of the set to a transaction that has not run yet
	_, second := w.submitRequest("n", 0, nil, askOneUnitEach(a)...)
	require.Equal(t, lease.Acquired, second.Code, second.Detail)
}

func TestNobodyPassesASetWhoseScopesAreAllFree(t *testing.T) {
	t.Parallel()
	w, a, sets := newWorldWithWaitingSets(1)
	_, first := w.submitRequest("n", 0, nil, askOneUnitEach(a)...)
	w.releaseLease(w.leasesOf(w.addScope("b", 1))[0])
	w.runFollowUps()
	w.releaseLease(*first.Lease)
	_, second := w.submitRequest("n", 0, nil, askOneUnitEach(a)...)
	require.Equal(t, lease.Busy, second.Code)
	require.Equal(t, waitqueue.Granted, w.waiters[sets[0]].State)
}

func TestFC24_AClockSteppedBackLetsNobodyPass(t *testing.T) {
	t.Parallel()
	w, a, sets := newWorldWithWaitingSets(1)
	set := w.waiters[sets[0]]
	require.True(t, set.LetsPass(a, w.now))
	require.False(t, set.LetsPass(a, w.now.Add(-time.Second)))
}
