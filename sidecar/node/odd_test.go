package node_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Callers do anything with any key, and answers need not fit each other. The node must not panic or
// reopen a gate, and keeps no hold when all callers and the session are gone.
func TestOddCallersAndAnswersLeaveNoHoldBehind(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		f := &fuzzer{testBed: setup(t, withHook), Rand: rand.New(rand.NewPCG(seed, 0)), ended: map[ownership.Key]bool{}}
		require.NotPanics(t, f.runSteps, "seed %d", seed)
		require.Empty(t, f.node.Keys(), "seed %d", seed)
		require.Empty(t, f.records, "seed %d", seed)
		require.Zero(t, f.node.CountSharingEntries(), "seed %d", seed)
		for _, n := range f.notices {
			require.True(t, n.Final, "seed %d", seed)
		}
	}
}

// fuzzer is a testBed on which work is answered in any order.
type fuzzer struct {
	*testBed
	*rand.Rand
	due   []node.Event
	ended map[ownership.Key]bool
}

func pickOne[T any](f *fuzzer, of ...T) T { return of[f.IntN(len(of))] }

// pickMostly returns usual seven times out of eight.
func pickMostly[T any](f *fuzzer, usual T, others ...T) T {
	if f.IntN(8) > 0 {
		return usual
	}
	return pickOne(f, others...)
}

func takeAny[T any](f *fuzzer, from *[]T) T {
	at := f.IntN(len(*from))
	one := (*from)[at]
	*from = slices.Delete(*from, at, at+1)
	return one
}

func (f *fuzzer) runSteps() {
	for range 400 {
		n := f.IntN(100)
		switch {
		case n < 40 && len(f.due) > 0:
			f.sendEvent(takeAny(f, &f.due))
		case n < 75 && len(f.sent) > 0:
			f.sendEvent(f.drawReply(takeAny(f, &f.sent)))
		case n == 99:
			f.restartOrReconnect()
		case n%4 == 0:
			f.passTime(pickMostly(f, 200*time.Millisecond, f.cfg.Budget.Interval, f.cfg.Budget.UncertainAfter, f.cfg.Budget.TTL))
		default:
			f.sendEvent(f.drawCallerEvent())
		}
	}
	for _, key := range f.node.Keys() {
		f.sendEvent(node.Abandon{Hold: key})
	}
	f.sendEvent(node.Registered{Session: "last", LockDelay: f.cfg.Budget.LockDelay, SentAt: f.now.Boot})
	f.passTime(time.Hour)
	for len(f.due) > 0 {
		f.sendEvent(takeAny(f, &f.due))
	}
}

func (f *fuzzer) passTime(d time.Duration) {
	f.now = node.Moment{Boot: f.now.Boot.Add(d), Mono: f.now.Mono + pickMostly(f, d, d, 0), Wall: f.now.Wall.Add(d)}
	f.sendEvent(node.Tick{})
}

func (f *fuzzer) restartOrReconnect() {
	if pickOne(f, true, false) {
		f.cfg.Seed[0]++
		f.sent = nil
		f.due = nil
		f.stored.Holds = nil
		clear(f.notices)
		for _, id := range slices.Sorted(maps.Keys(f.records)) {
			f.stored.Holds = append(f.stored.Holds, f.records[id])
		}
		var w node.Work
		f.node, w = node.New(f.cfg, f.stored, f.now)
		f.collectWork(&w)
	}
	f.sendEvent(node.Registered{
		Session:   pickMostly(f, "session", "other"),
		Resumed:   true,
		LockDelay: f.cfg.Budget.LockDelay,
		SentAt:    f.now.Boot,
	})
}

func (f *fuzzer) sendEvent(e node.Event) { f.collectWork(new(f.node.Step(f.now, e))) }

func (f *fuzzer) collectWork(w *node.Work) {
	for _, n := range w.Tell {
		ended := n.State == ownership.Releasing || n.State == ownership.Lost || n.State == ownership.Unowned
		if f.ended[n.Key] && !ended {
			panic("a hold that had ended is " + n.State)
		}
		f.ended[n.Key] = ended
		f.notices[n.Key] = n
	}
	f.sent = append(f.sent, w.Send...)
	f.storeChanges(w.Write.Changes)
	if w.Write.Number != 0 {
		f.due = append(f.due, node.Written{Number: w.Write.Number, Err: pickMostly(f, nil, nil, nil, errors.New("full"))})
	}
	for _, key := range w.Drain {
		f.due = append(f.due, node.Drained{Hold: key})
	}
	for _, c := range w.Count {
		f.due = append(f.due, node.Counted{Of: c, Unknown: pickMostly(f, 0, 1)})
	}
	for _, t := range w.Reset {
		result := pickOne(f, node.ResetDone, node.ResetFailed, node.ResetInterrupted)
		f.due = append(f.due, node.ResetEnded{Hold: t.Key, Reset: node.Reset{Result: result}})
	}
}

func (f *fuzzer) drawCallerEvent() node.Event {
	key := pickOne(f, append(f.node.Keys(), ownership.Key{})...)
	by := pickOne(f, node.Binding{Stream: true}, node.Binding{Stream: true, Work: "work"},
		node.Binding{Detach: time.Second}, node.Binding{PID: 7})
	if key != (ownership.Key{}) && f.IntN(6) > 0 {
		return pickOne[node.Event](f,
			node.Claim{Hold: key},
			node.Attach{Hold: key, Binding: by},
			node.Settle{Hold: key},
			node.Silent{Hold: key},
			node.Abandon{Hold: key},
			node.Release{Hold: key, Ending: node.Ending{HandOnTo: pickOne(f, "", "heir")}},
			node.Denied{},
		)
	}
	var keys []ownership.Key
	var wanted []node.ScopeRequest
	for _, i := range f.Perm(3)[:1+f.IntN(3)] {
		s, _ := scope.Parse(fmt.Sprint("acme/environment:e", i))
		f.keys++
		keys = append(keys, ownership.Key{byte(f.keys), byte(f.keys >> 8)})
		wanted = append(wanted, node.ScopeRequest{Scope: s})
	}
	return node.Start{
		Keys: keys,
		Request: node.Request{
			ScopeRequest: wanted[0],
			More:         wanted[1:],
			Wait:         pickOne(f, 0, time.Minute),
			CommandID:    pickMostly(f, "", "same"),
			Binding:      by,
			Parent:       key,
			Claims:       pickMostly(f, false, true),
			BasicOptions: node.BasicOptions{Lineage: pickOne(f, "", "a", "a/b"), Heir: pickMostly(f, false, true)},
		},
	}
}

func (f *fuzzer) drawReply(m node.Message) node.Reply {
	f.version.Version += pickMostly[uint64](f, 0, 1)
	r := f.newReply(m, pickMostly(f, lease.Done, lease.Rejected, lease.AlreadyEnded), nil)
	r.Err = pickMostly[error](f, nil, nil, errors.New("broken"), &node.MalformedError{})
	r.Answer.Reason = pickMostly(f, lease.NoReason, lease.NoSuccessor, lease.SessionExpired)
	r.QueueStatus.State = waitqueue.Waiting
	a := &r.Answer
	switch {
	case isHeartbeat(m):
		a.Code = pickMostly(f, lease.Renewed, pickMostly(f, lease.Renewed, lease.Rejected))
	case isFetch(m):
		r.Set = f.drawSet(m.Fetch)
	case isClaim(m):
		a.Code = pickMostly(f, lease.Claimed, lease.Lost, lease.Rejected)
		a.Remaining = pickMostly(f, a.Remaining, 0)
	case isAcquire(m):
		for _, scopeRequest := range m.Command.Acquire.LeaseRequests {
			a.More = append(a.More, lease.Lease{ID: scopeRequest.Lease, Scope: scopeRequest.Scope, Exclusive: true, State: lease.Granted})
		}
		a.Code = pickMostly(f, pickOne(f, lease.Acquired, lease.Acquired, lease.Queued), lease.Busy, lease.Rejected)
		a.Lease = &a.More[0]
		a.More = a.More[1:]
	}
	return r
}

func (f *fuzzer) drawSet(fetch *node.Fetch) node.Set {
	set := node.Set{Version: f.version, Remaining: f.cfg.Budget.TTL}
	for _, id := range fetch.Leases {
		l := lease.Lease{
			ID:        pickMostly(f, id, id, "stray"),
			Exclusive: true,
			State:     pickMostly(f, lease.Live, lease.Granted, lease.Draining),
		}
		l.EndReason = pickOne(f, lease.Unclaimed, lease.ForceReleased)
		l.SupersededBy = pickMostly(f, "", "newer")
		set.Leases = append(set.Leases, node.SetLease{Lease: l, OwnRemaining: pickMostly(f, -1, 0, f.cfg.Budget.TTL)})
	}
	for _, id := range fetch.Requests {
		set.Waiting = append(set.Waiting, node.QueueStatus{
			Request: pickMostly(f, id, "stray"),
			State:   pickOne(f, waitqueue.Waiting, waitqueue.Granted, waitqueue.Left),
		})
	}
	return set
}
