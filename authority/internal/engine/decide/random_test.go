package decide_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Random requests for sets and units, releases, cancellations, new priorities, dying
// nodes and time, with every hint to other transactions dropped or not. After each step
// the records must make sense; after each sweep nobody waits for what is free;
// at the end everybody has been granted or has left (FC-30, FC-35, I1, I8, I9).
func TestFC35_I8_I9_RandomSetsNeverDeadlockAndNobodyIsForgotten(t *testing.T) {
	t.Parallel()
	steps := 3000
	if os.Getenv("LONG") != "" {
		steps = 100_000
	}
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := newRandom(t, seed)
			if seed%2 == 1 {
				r.letPass(passFor, r.scopes[1:]...)
			}
			for range steps {
				r.step()
			}
			r.drain()
		})
	}
}

type random struct {
	*world
	t      *testing.T
	rng    *rand.Rand
	scopes []scope.Scope
	nodes  []string
	count  map[string]int
}

func newRandom(t *testing.T, seed uint64) *random {
	r := &random{world: newWorld(), t: t, rng: rand.New(rand.NewPCG(seed, 35)), count: map[string]int{}}
	for i, units := range []int{1, 1, 1, 2, 4} {
		r.scopes = append(r.scopes, r.scope(fmt.Sprintf("s%d", i), units))
	}
	r.nodes = []string{"a", "b", "c", "d"}
	r.joins(r.nodes...)
	return r
}

func (r *random) step() {
	r.now = r.now.Add(time.Duration(r.rng.IntN(100)) * time.Millisecond)
	switch n := r.rng.IntN(100); {
	case n < 5:
		r.prioritize()
	case n < 47:
		r.submit()
	case n < 80:
		r.release()
	case n < 86:
		r.cancel()
	case n < 88:
		r.dies()
	case n < 90:
		r.closesOrOpens()
	case n < 94:
		r.sweep()
		r.nobodyWaitsForWhatIsFree()
	default:
		r.follow()
	}
	if r.rng.IntN(3) == 0 { // every hint is dropped
		r.again = nil
	}
	for _, id := range r.nodes {
		if r.sessions[id].ExpiresAt.After(r.now) {
			r.beats(id)
		}
	}
	r.sound()
}

func (r *random) submit() {
	var wanted []waitqueue.Ask
	for _, i := range r.rng.Perm(len(r.scopes))[:1+r.rng.IntN(3)] {
		units := 1 + r.rng.IntN(r.policies[r.scopes[i]].Slots())
		wanted = append(wanted, waitqueue.Ask{Scope: r.scopes[i], Units: units})
	}
	wait := time.Duration(r.rng.IntN(3)) * 20 * time.Second
	_, a := r.requests(r.nodes[r.rng.IntN(len(r.nodes))], wait, func(v *waitqueue.Waiter) {
		v.Priority, v.Supersedable = r.rng.IntN(3), r.rng.IntN(4) > 0
		switch r.rng.IntN(10) {
		case 0:
			v.Mode = lease.ModeCancelPrevious
		case 1, 2:
			v.Mode, v.Replaceable = lease.ModeLatest, true
		}
		r.resolved(v)
	}, wanted...)
	r.count[string(a.Code)]++
}

// closesOrOpens has a scope reconciled, or ends that.
func (r *random) closesOrOpens() {
	sc := r.scopes[r.rng.IntN(2)]
	rec := r.record(sc)
	if rec.State == lease.Open {
		rec.State, rec.Reason = lease.Blocked, "somebody has to look"
	} else {
		rec.State, rec.Reason = lease.Open, ""
	}
	rec.DueAt = r.now
	r.records[sc.ID()] = rec
	r.do(decide.Serve([]scope.Scope{sc}))
}

// release claims whatever was granted, and gives one request's leases back.
func (r *random) release() {
	var held []lease.Lease
	for _, sc := range r.scopes {
		for _, l := range r.held(sc) {
			if l.State == lease.Granted {
				r.claims(l)
			}
			held = append(held, l)
		}
	}
	if len(held) == 0 {
		return
	}
	r.releases(held[r.rng.IntN(len(held))])
}

func (r *random) cancel() {
	queue := r.queue(r.scopes[r.rng.IntN(len(r.scopes))])
	if len(queue) > 0 {
		v := queue[r.rng.IntN(len(queue))]
		r.do(decide.Cancel(v.Scopes(), v.Session, "nonce-"+v.Session, v.ID))
	}
}

// prioritize moves a request. Whatever it frees is granted in the order that then holds.
func (r *random) prioritize() {
	queue := r.queue(r.scopes[r.rng.IntN(len(r.scopes))])
	if len(queue) == 0 {
		return
	}
	before := maps.Clone(r.waiters)
	r.count["prioritize "+string(r.prioritizes(queue[r.rng.IntN(len(queue))].ID, r.rng.IntN(4)).Code)]++
	for id, v := range r.waiters {
		for _, sc := range v.Scopes() {
			first := r.waiters[r.firstOf(sc, v)]
			if v.State == waitqueue.Granted && before[id].State == waitqueue.Waiting && first.Key().Compare(v.Key()) < 0 && (v.IsSet() || !first.LetsPass(sc, r.now)) {
				r.t.Fatalf("%s was granted %s before %s", id, sc, first.ID)
			}
		}
	}
}

// dies ends the heartbeats of a node; another one comes in its place.
func (r *random) dies() {
	i := r.rng.IntN(len(r.nodes))
	s := r.sessions[r.nodes[i]]
	s.ExpiresAt = r.now
	r.sessions[s.ID] = s
	r.minted++
	r.nodes[i] = fmt.Sprintf("n%d", r.minted)
	r.joins(r.nodes[i])
}

// sound checks what must hold after every transaction.
func (r *random) sound() {
	for _, sc := range r.scopes {
		used, slots := 0, map[int]bool{}
		for _, l := range r.held(sc) {
			used += l.Units()
			for _, slot := range l.Slots {
				slots[slot] = true
			}
		}
		if used > r.policies[sc].Slots() || len(slots) != used {
			r.t.Fatalf("%s: %d units on %d slots of %d (I1)", sc, used, len(slots), r.policies[sc].Slots())
		}
		if got := r.record(sc).Queued; got != len(r.queue(sc)) {
			r.t.Fatalf("%s: %d are counted, %d wait", sc, got, len(r.queue(sc)))
		}
	}
	for _, v := range r.waiters {
		granted := 0
		for _, a := range v.Asks {
			if _, ok := r.leases[a.Lease]; ok {
				granted++
			}
		}
		if (v.State == waitqueue.Granted && granted != len(v.Asks)) || (v.State != waitqueue.Granted && granted > 0) {
			r.t.Fatalf("request %s is %s with %d of %d leases (I8)", v.ID, v.State, granted, len(v.Asks))
		}
	}
	r.eachRefusalIsReportedOnce()
	r.forget()
}

func (r *random) eachRefusalIsReportedOnce() {
	reported := map[string]int{}
	for _, refused := range r.refused {
		reported[refused.ID()]++
	}
	for id, v := range r.waiters {
		if n := reported[id]; n > 1 || (n == 1) != (v.State == waitqueue.Left) {
			r.t.Fatalf("request %s is %s, and was reported as refused %d times", id, v.State, n)
		}
	}
}

// forget drops what is over, as a store does after a while.
func (r *random) forget() {
	r.audit, r.refused = nil, nil
	maps.DeleteFunc(r.waiters, func(_ string, v waitqueue.Waiter) bool { return v.State != waitqueue.Waiting })
	maps.DeleteFunc(r.leases, func(_ string, l lease.Lease) bool { return l.State == lease.Ended })
}

// nobodyWaitsForWhatIsFree: who is the first of all his queues, and could have
// everything, must have been granted by the sweep.
func (r *random) nobodyWaitsForWhatIsFree() {
	for _, v := range r.waiters {
		free := !slices.ContainsFunc(v.Asks, func(a waitqueue.Ask) bool {
			used := 0
			for _, l := range r.held(a.Scope) {
				used += l.Units()
			}
			return r.record(a.Scope).State != lease.Open || r.firstOf(a.Scope, v) != v.ID || used+a.Units > r.policies[a.Scope].Slots()
		})
		if free && v.State == waitqueue.Waiting {
			r.t.Fatalf("%s waits for %v, and all of it is free (I9); parked: %q", v.ID, v.Scopes(), v.Parked)
		}
	}
}

// firstOf is who goes first in a queue: v, or somebody before it who is not
// parked.
func (r *random) firstOf(sc scope.Scope, v waitqueue.Waiter) string {
	for _, other := range r.queue(sc) {
		if other.ID == v.ID || other.Parked == "" {
			return other.ID
		}
	}
	return v.ID
}

// drain lets nobody new come: everybody who waits is served or leaves.
func (r *random) drain() {
	for _, sc := range r.scopes {
		rec := r.record(sc)
		rec.State, rec.Reason, rec.DueAt = lease.Open, "", r.now
		r.records[sc.ID()] = rec
	}
	for range 10_000 {
		waiting := 0
		for _, sc := range r.scopes {
			waiting += len(r.queue(sc)) + len(r.held(sc))
		}
		if waiting == 0 {
			r.t.Logf("%d requests: %v", r.minted, r.count)
			return
		}
		r.now = r.now.Add(100 * time.Millisecond)
		r.beats(r.nodes...)
		r.release()
		r.sweep()
		r.sound()
	}
	r.t.Fatal("deadlock: somebody waits for ever")
}
