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
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Random requests for sets and units, releases, cancellations, new priorities, dying
// nodes and time, with every hint to other transactions dropped or not. After each step
// the records must make sense; after each sweep nobody waits for what is free;
// at the end everybody has been granted or has left (FC-30, FC-35, I1, I8, I9).
//
// Field case FC-35: Several locks were taken one by one, and two clients deadlocked in opposite order
// (https://github.com/redisson/redisson/issues/4456, https://github.com/mike-marcacci/node-redlock/issues/305).
// Here: Random sets of scopes never deadlock and are never held in part.
//
// Promise: A request for several scopes receives all of them or none, and holds none while it waits.
// Limit: A later request for one of these scopes waits behind the set, even if that scope is free, unless the policy
// sets pass_for.
func TestFC35_I8_I9_RandomSetsNeverDeadlockAndNobodyIsForgotten(t *testing.T) {
	t.Parallel()
	steps := 3000
	if os.Getenv("LONG") != "" {
		steps = 100_000
	}
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := newRandomWorkload(t, seed)
			if seed%2 == 1 {
				r.letPass(passFor, r.scopes[1:]...)
			}
			for range steps {
				r.runStep()
			}
			r.drainQueues()
		})
	}
}

type randomWorkload struct {
	*world
	t      *testing.T
	rng    *rand.Rand
	scopes []scope.Scope
	nodes  []string
	count  map[string]int
}

func newRandomWorkload(t *testing.T, seed uint64) *randomWorkload {
	r := &randomWorkload{world: newWorld(), t: t, rng: rand.New(rand.NewPCG(seed, 35)), count: map[string]int{}}
	for i, units := range []int{1, 1, 1, 2, 4} {
		r.scopes = append(r.scopes, r.addScope(fmt.Sprintf("s%d", i), units))
	}
	r.nodes = []string{"a", "b", "c", "d"}
	r.openSessions(r.nodes...)
	return r
}

func (r *randomWorkload) runStep() {
	r.now = r.now.Add(time.Duration(r.rng.IntN(100)) * time.Millisecond)
	n := r.rng.IntN(100)
	switch {
	case n < 5:
		r.prioritizeRandomRequest()
	case n < 47:
		r.submitRandomRequest()
	case n < 80:
		r.releaseRandomLease()
	case n < 86:
		r.cancelRandomRequest()
	case n < 88:
		r.replaceRandomNode()
	case n < 90:
		r.toggleBlock()
	case n < 94:
		r.sweepDueScopes()
		r.checkNoGrantableWaiter()
	default:
		r.runFollowUps()
	}
	if r.rng.IntN(3) == 0 { // every hint is dropped
		r.again = nil
	}
	for _, id := range r.nodes {
		if r.sessions[id].ExpiresAt.After(r.now) {
			r.sendHeartbeats(id)
		}
	}
	r.checkInvariants()
}

func (r *randomWorkload) submitRandomRequest() {
	var wanted []waitqueue.ScopeRequest
	for _, i := range r.rng.Perm(len(r.scopes))[:1+r.rng.IntN(3)] {
		units := 1 + r.rng.IntN(r.policies[r.scopes[i]].Slots())
		wanted = append(wanted, waitqueue.ScopeRequest{Scope: r.scopes[i], Units: units})
	}
	wait := time.Duration(r.rng.IntN(3)) * 20 * time.Second
	_, a := r.submitRequest(r.nodes[r.rng.IntN(len(r.nodes))], wait, func(v *waitqueue.Waiter) {
		v.Priority = r.rng.IntN(3)
		v.Supersedable = r.rng.IntN(4) > 0
		switch r.rng.IntN(10) {
		case 0:
			v.Mode = lease.ModeCancelPrevious
		case 1, 2:
			v.Mode, v.Replaceable = lease.ModeLatest, true
		}
		r.copyPassFor(v)
	}, wanted...)
	r.count[string(a.Code)]++
}

// toggleBlock blocks one of the first two scopes, or reopens it.
func (r *randomWorkload) toggleBlock() {
	sc := r.scopes[r.rng.IntN(2)]
	rec := r.scopeRecord(sc)
	if rec.State == lease.Open {
		rec.State, rec.Reason = lease.Blocked, "somebody has to look"
	} else {
		rec.State, rec.Reason = lease.Open, ""
	}
	rec.DueAt = r.now
	r.records[sc.ID()] = rec
	r.runActions(decide.Serve([]scope.Scope{sc}))
}

// releaseRandomLease claims whatever was granted, and gives one request's leases back.
func (r *randomWorkload) releaseRandomLease() {
	var held []lease.Lease
	for _, sc := range r.scopes {
		for _, l := range r.leasesOf(sc) {
			if l.State == lease.Granted {
				r.claimLease(l)
			}
			held = append(held, l)
		}
	}
	if len(held) == 0 {
		return
	}
	r.releaseLease(held[r.rng.IntN(len(held))])
}

func (r *randomWorkload) cancelRandomRequest() {
	queue := r.waitersOf(r.scopes[r.rng.IntN(len(r.scopes))])
	if len(queue) > 0 {
		v := queue[r.rng.IntN(len(queue))]
		r.runActions(decide.Cancel(v.Scopes(), v.Session, "nonce-"+v.Session, v.ID))
	}
}

// prioritizeRandomRequest moves a request. Whatever it frees is granted in the order that then holds.
func (r *randomWorkload) prioritizeRandomRequest() {
	queue := r.waitersOf(r.scopes[r.rng.IntN(len(r.scopes))])
	if len(queue) == 0 {
		return
	}
	before := maps.Clone(r.waiters)
	moved := queue[r.rng.IntN(len(queue))]
	answer := r.changePriority(moved.ID, r.rng.IntN(4))
	r.count["prioritize "+string(answer.Code)]++
	for id, v := range r.waiters {
		for _, sc := range v.Scopes() {
			first := r.waiters[r.firstOf(sc, v)]
			isNewGrant := v.State == waitqueue.Granted && before[id].State == waitqueue.Waiting
			hasOvertaken := first.Key().Compare(v.Key()) < 0
			mayPass := !v.IsSet() && first.LetsPass(sc, r.now)
			if isNewGrant && hasOvertaken && !mayPass {
				r.t.Fatalf("%s was granted %s before %s", id, sc, first.ID)
			}
		}
	}
}

// replaceRandomNode ends the heartbeats of a node; another one comes in its place.
func (r *randomWorkload) replaceRandomNode() {
	i := r.rng.IntN(len(r.nodes))
	s := r.sessions[r.nodes[i]]
	s.ExpiresAt = r.now
	r.sessions[s.ID] = s
	r.minted++
	r.nodes[i] = fmt.Sprintf("n%d", r.minted)
	r.openSessions(r.nodes[i])
}

// checkInvariants checks what must hold after every transaction.
func (r *randomWorkload) checkInvariants() {
	for _, sc := range r.scopes {
		used := 0
		slots := map[int]bool{}
		for _, l := range r.leasesOf(sc) {
			used += l.Units()
			for _, slot := range l.Slots {
				slots[slot] = true
			}
		}
		if used > r.policies[sc].Slots() || len(slots) != used {
			r.t.Fatalf("%s: %d units on %d slots of %d (I1)", sc, used, len(slots), r.policies[sc].Slots())
		}
		if got := r.scopeRecord(sc).Queued; got != len(r.waitersOf(sc)) {
			r.t.Fatalf("%s: %d are counted, %d wait", sc, got, len(r.waitersOf(sc)))
		}
	}
	for _, v := range r.waiters {
		granted := 0
		for _, a := range v.ScopeRequests {
			if _, ok := r.leases[a.Lease]; ok {
				granted++
			}
		}
		want := 0
		if v.State == waitqueue.Granted {
			want = len(v.ScopeRequests)
		}
		if granted != want {
			r.t.Fatalf("request %s is %s with %d of %d leases (I8)", v.ID, v.State, granted, len(v.ScopeRequests))
		}
	}
	r.checkRefusalsReportedOnce()
	r.dropEndedRecords()
}

func (r *randomWorkload) checkRefusalsReportedOnce() {
	reported := map[string]int{}
	for _, refused := range r.refused {
		reported[refused.ID()]++
	}
	for id, v := range r.waiters {
		want := 0
		if v.State == waitqueue.Left {
			want = 1
		}
		if n := reported[id]; n != want {
			r.t.Fatalf("request %s is %s, and was reported as refused %d times", id, v.State, n)
		}
	}
}

// dropEndedRecords drops the requests and leases that have ended, as a store does after a while.
func (r *randomWorkload) dropEndedRecords() {
	r.audit, r.refused = nil, nil
	maps.DeleteFunc(r.waiters, func(_ string, v waitqueue.Waiter) bool { return v.State != waitqueue.Waiting })
	maps.DeleteFunc(r.leases, func(_ string, l lease.Lease) bool { return l.State == lease.Ended })
}

// checkNoGrantableWaiter checks that the sweep has granted each request that is first in all of its
// queues, and whose scopes are free.
func (r *randomWorkload) checkNoGrantableWaiter() {
	for _, v := range r.waiters {
		free := !slices.ContainsFunc(v.ScopeRequests, func(a waitqueue.ScopeRequest) bool {
			used := 0
			for _, l := range r.leasesOf(a.Scope) {
				used += l.Units()
			}
			return r.scopeRecord(a.Scope).State != lease.Open || r.firstOf(a.Scope, v) != v.ID || used+a.Units > r.policies[a.Scope].Slots()
		})
		if free && v.State == waitqueue.Waiting {
			r.t.Fatalf("%s waits for %v, and all of it is free (I9); parked: %q", v.ID, v.Scopes(), v.Parked)
		}
	}
}

// firstOf returns the id of the request that is served first: v, or an earlier one that is not parked.
func (r *randomWorkload) firstOf(sc scope.Scope, v waitqueue.Waiter) string {
	for _, other := range r.waitersOf(sc) {
		if other.ID == v.ID || other.Parked == "" {
			return other.ID
		}
	}
	return v.ID
}

// drainQueues opens all scopes, and releases leases until no request waits and no lease is left.
func (r *randomWorkload) drainQueues() {
	for _, sc := range r.scopes {
		rec := r.scopeRecord(sc)
		rec.State = lease.Open
		rec.Reason = ""
		rec.DueAt = r.now
		r.records[sc.ID()] = rec
	}
	for range 10_000 {
		waiting := 0
		for _, sc := range r.scopes {
			waiting += len(r.waitersOf(sc)) + len(r.leasesOf(sc))
		}
		if waiting == 0 {
			r.t.Logf("%d requests: %v", r.minted, r.count)
			return
		}
		r.now = r.now.Add(100 * time.Millisecond)
		r.sendHeartbeats(r.nodes...)
		r.releaseRandomLease()
		r.sweepDueScopes()
		r.checkInvariants()
	}
	r.t.Fatal("deadlock: somebody waits for ever")
}
