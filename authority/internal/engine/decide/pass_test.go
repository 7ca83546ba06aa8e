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
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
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

// resolved copies into a request what the policies say about passing.
func (w *world) resolved(v *waitqueue.Waiter) {
	for i, a := range v.Asks {
		v.Asks[i].PassFor = w.policies[a.Scope].PassFor
	}
}

// Short jobs come faster than they are served and hold for up to max_hold, so the scopes of a set
// are seldom free together. After each step every grant has kept the rule, and every request that
// the rule allows is granted, without a sweep.
func TestFC34_ASetIsPassedOnlyWithinItsBound(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := passing{random: newRandom(t, seed), rng: rand.New(rand.NewPCG(seed, 34)), passed: map[string][]string{}}
			p.letPass(passFor, p.scopes[1:]...)
			for range 800 {
				p.step()
			}
			require.Greater(t, p.count["passes"], 10, "too few passes to show anything")
			require.Greater(t, p.count["sets granted after they were passed"], 2)
		})
	}
}

type passing struct {
	*random
	rng    *rand.Rand
	passed map[string][]string // by set, the leases of those that have passed it
}

func (p *passing) step() {
	p.now = p.now.Add(time.Duration(p.rng.IntN(500)) * time.Millisecond)
	p.beats(p.nodes...)
	for _, sc := range p.scopes {
		for _, l := range p.held(sc) {
			if p.now.Sub(l.AcquiredAt) >= maxHold || p.rng.IntN(8) == 0 {
				p.judged(func() { p.releases(l) })
			}
		}
	}
	switch n := p.rng.IntN(20); {
	case n < 2 || len(p.waiters) > 16:
		p.judged(p.cancel)
	case n < 4:
		p.judged(func() { p.arrive(2 + p.rng.IntN(2)) })
	case n < 15:
		p.judged(func() { p.arrive(1) })
	}
	for id, leases := range p.passed {
		if set := p.waiters[id]; set.State == waitqueue.Waiting && p.now.Sub(set.Placed()) > passFor+maxHold {
			require.False(p.t, slices.ContainsFunc(leases, func(id string) bool { _, held := p.leases[id]; return held }), "%s waits beyond the bound for a job that passed it", id)
		}
	}
}

func (p *passing) arrive(scopes int) {
	var wanted []waitqueue.Ask
	for _, i := range p.rng.Perm(len(p.scopes))[:scopes] {
		wanted = append(wanted, waitqueue.Ask{Scope: p.scopes[i], Units: 1 + p.rng.IntN(p.policies[p.scopes[i]].Slots())})
	}
	p.requests(p.nodes[0], time.Hour, p.resolved, wanted...)
}

// judged runs one event with the transactions that it asks for.
func (p *passing) judged(event func()) {
	before, minted := maps.Clone(p.leases), p.minted
	event()
	p.follow()
	for id, l := range p.leases {
		if _, old := before[id]; !old {
			p.keptTheRule(l, p.minted > minted)
		}
	}
	for _, v := range p.waiters {
		if v.State == waitqueue.Granted && len(p.passed[v.ID]) > 0 {
			p.count["sets granted after they were passed"]++
		}
		if v.State == waitqueue.Waiting && p.allowed(v) {
			p.t.Fatalf("%s waits for %v, and the rule allows its grant", v.ID, v.Scopes())
		}
	}
	p.sound()
}

// keptTheRule checks a new lease against the requests that still wait for its scope.
func (p *passing) keptTheRule(l lease.Lease, arrival bool) {
	granted, waited := p.waiters["R"+l.ID[1:7]]
	require.True(p.t, waited || arrival)
	for _, v := range p.queue(l.Scope) {
		if waited && v.Key().Compare(granted.Key()) > 0 {
			return
		}
		_, second := p.leases[l.ID[:7]+".1"]
		require.False(p.t, second, "the set of %s has passed %s", l.ID, v.ID)
		require.True(p.t, p.passable(v, l.Scope), "%s has passed %s after %s", l.ID, v.ID, p.now.Sub(v.EnqueuedAt))
		p.passed[v.ID] = append(p.passed[v.ID], l.ID)
		p.count["passes"]++
	}
}

func (p *passing) passable(v waitqueue.Waiter, sc scope.Scope) bool {
	return len(v.Asks) > 1 && p.now.Sub(v.EnqueuedAt) < p.policies[sc].PassFor
}

// allowed reports whether v fits, and waits behind nothing that it may not pass.
func (p *passing) allowed(v waitqueue.Waiter) bool {
	for _, a := range v.Asks {
		used := a.Units
		for _, l := range p.held(a.Scope) {
			used += l.Units()
		}
		queue := p.queue(a.Scope)
		before := queue[:slices.IndexFunc(queue, func(other waitqueue.Waiter) bool { return other.ID == v.ID })]
		blocks := func(other waitqueue.Waiter) bool { return len(v.Asks) > 1 || !p.passable(other, a.Scope) }
		if used > p.policies[a.Scope].Slots() || len(before) >= store.Heads || slices.ContainsFunc(before, blocks) {
			return false
		}
	}
	return true
}

// behindSets returns a world in which b is held, and so many sets wait for a and b.
func behindSets(n int) (w *world, a scope.Scope, sets []string) {
	w = newWorld()
	w.joins("n")
	a, b := w.scope("a", 1), w.scope("b", 1)
	w.letPass(time.Minute, a)
	w.waits("n", nil, b)
	for range n {
		id, _ := w.waits("n", w.resolved, a, b)
		sets = append(sets, id)
	}
	return w, a, sets
}

func TestARequestPassesAsSoonAsItIsAmongTheFirstOfItsQueue(t *testing.T) {
	t.Parallel()
	w, a, sets := behindSets(store.Heads)
	short, answer := w.waits("n", nil, a)
	require.Equal(t, lease.Queued, answer.Code)
	w.do(decide.Cancel(w.waiters[sets[3]].Scopes(), "n", "nonce-n", sets[3]))
	w.follow()
	require.Equal(t, waitqueue.Granted, w.waiters[short].State)
}

func TestARequestThatCannotWaitPassesRightAfterARelease(t *testing.T) {
	t.Parallel()
	w, a, _ := behindSets(1)
	_, first := w.requests("n", 0, nil, one(a)...)
	w.releases(*first.Lease) // leaves the turn of the set to a transaction that has not run yet
	_, second := w.requests("n", 0, nil, one(a)...)
	require.Equal(t, lease.Acquired, second.Code, second.Detail)
}

func TestNobodyPassesASetWhoseScopesAreAllFree(t *testing.T) {
	t.Parallel()
	w, a, sets := behindSets(1)
	_, first := w.requests("n", 0, nil, one(a)...)
	w.releases(w.held(w.scope("b", 1))[0])
	w.follow()
	w.releases(*first.Lease)
	_, second := w.requests("n", 0, nil, one(a)...)
	require.Equal(t, lease.Busy, second.Code)
	require.Equal(t, waitqueue.Granted, w.waiters[sets[0]].State)
}

func TestFC24_AClockSteppedBackLetsNobodyPass(t *testing.T) {
	t.Parallel()
	w, a, sets := behindSets(1)
	set := w.waiters[sets[0]]
	require.True(t, set.LetsPass(a, w.now))
	require.False(t, set.LetsPass(a, w.now.Add(-time.Second)))
}
