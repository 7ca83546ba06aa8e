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
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Callers do anything with any key, and answers need not fit each other. The node must not panic or
// reopen a gate, and keeps no hold when all callers and the session are gone.
func TestOddCallersAndAnswersLeaveNoHoldBehind(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		o := &fuzzer{bench: setup(t, withHook), Rand: rand.New(rand.NewPCG(seed, 0)), ended: map[ownership.Key]bool{}}
		require.NotPanics(t, o.play, "seed %d", seed)
		require.Empty(t, o.node.Keys(), "seed %d", seed)
		require.Empty(t, o.records, "seed %d", seed)
		require.Zero(t, o.node.RememberedOfSharing(), "seed %d", seed)
		for _, n := range o.told {
			require.True(t, n.Final, "seed %d", seed)
		}
	}
}

// fuzzer is a bench on which work is answered in any order.
type fuzzer struct {
	*bench
	*rand.Rand
	due   []node.Event
	ended map[ownership.Key]bool
}

func oneOf[T any](o *fuzzer, of ...T) T { return of[o.IntN(len(of))] }

// mostly returns usual seven times out of eight.
func mostly[T any](o *fuzzer, usual T, others ...T) T {
	if o.IntN(8) > 0 {
		return usual
	}
	return oneOf(o, others...)
}

func takeAny[T any](o *fuzzer, from *[]T) T {
	at := o.IntN(len(*from))
	one := (*from)[at]
	*from = slices.Delete(*from, at, at+1)
	return one
}

func (o *fuzzer) play() {
	for range 400 {
		switch n := o.IntN(100); {
		case n < 40 && len(o.due) > 0:
			o.throw(takeAny(o, &o.due))
		case n < 75 && len(o.sent) > 0:
			o.throw(o.respond(takeAny(o, &o.sent)))
		case n == 99:
			o.reconnect()
		case n%4 == 0:
			o.pass(mostly(o, 200*time.Millisecond, o.cfg.Budget.Interval, o.cfg.Budget.UncertainAfter, o.cfg.Budget.TTL))
		default:
			o.throw(o.call())
		}
	}
	for _, key := range o.node.Keys() {
		o.throw(node.Abandon{Hold: key})
	}
	o.throw(node.Registered{Session: "last", LockDelay: o.cfg.Budget.LockDelay, SentAt: o.now.Boot})
	for o.pass(time.Hour); len(o.due) > 0; {
		o.throw(takeAny(o, &o.due))
	}
}

func (o *fuzzer) pass(d time.Duration) {
	o.now = node.Moment{Boot: o.now.Boot.Add(d), Mono: o.now.Mono + mostly(o, d, d, 0), Wall: o.now.Wall.Add(d)}
	o.throw(node.Tick{})
}

func (o *fuzzer) reconnect() {
	if oneOf(o, true, false) {
		o.cfg.Seed[0]++
		o.sent, o.due, o.stored.Holds = nil, nil, nil
		clear(o.told)
		for _, id := range slices.Sorted(maps.Keys(o.records)) {
			o.stored.Holds = append(o.stored.Holds, o.records[id])
		}
		var w node.Work
		o.node, w = node.New(o.cfg, o.stored, o.now)
		o.collect(&w)
	}
	o.throw(node.Registered{Session: mostly(o, "session", "other"), Resumed: true, LockDelay: o.cfg.Budget.LockDelay, SentAt: o.now.Boot})
}

func (o *fuzzer) throw(e node.Event) { o.collect(new(o.node.Step(o.now, e))) }

func (o *fuzzer) collect(w *node.Work) {
	for _, n := range w.Tell {
		ended := n.State == ownership.Releasing || n.State == ownership.Lost || n.State == ownership.Unowned
		if o.ended[n.Key] && !ended {
			panic("a hold that had ended is " + n.State)
		}
		o.ended[n.Key], o.told[n.Key] = ended, n
	}
	o.sent = append(o.sent, w.Send...)
	if o.store(w.Write.Changes); w.Write.Number != 0 {
		o.due = append(o.due, node.Written{Number: w.Write.Number, Err: mostly(o, nil, nil, nil, errors.New("full"))})
	}
	for _, key := range w.Drain {
		o.due = append(o.due, node.Drained{Hold: key})
	}
	for _, c := range w.Count {
		o.due = append(o.due, node.Counted{Of: c, Unknown: mostly(o, 0, 1)})
	}
	for _, t := range w.Reset {
		o.due = append(o.due, node.ResetEnded{Hold: t.Key, Reset: node.Reset{Result: oneOf(o, node.ResetDone, node.ResetFailed, node.ResetInterrupted)}})
	}
}

func (o *fuzzer) call() node.Event {
	key := oneOf(o, append(o.node.Keys(), ownership.Key{})...)
	by := oneOf(o, node.Binding{Stream: true}, node.Binding{Stream: true, Work: "work"}, node.Binding{Detach: time.Second}, node.Binding{PID: 7})
	if key != (ownership.Key{}) && o.IntN(6) > 0 {
		return oneOf[node.Event](o, node.Claim{Hold: key}, node.Attach{Hold: key, Binding: by}, node.Settle{Hold: key}, node.Silent{Hold: key},
			node.Abandon{Hold: key}, node.Release{Hold: key, Ending: node.Ending{HandOnTo: oneOf(o, "", "heir")}}, node.Denied{})
	}
	var keys []ownership.Key
	var wanted []node.Ask
	for _, i := range o.Perm(3)[:1+o.IntN(3)] {
		s, _ := scope.Parse(fmt.Sprint("acme/environment:e", i))
		o.keys++
		keys, wanted = append(keys, ownership.Key{byte(o.keys), byte(o.keys >> 8)}), append(wanted, node.Ask{Scope: s})
	}
	return node.Start{Keys: keys, Request: node.Request{
		Ask: wanted[0], More: wanted[1:], Wait: oneOf(o, 0, time.Minute), CommandID: mostly(o, "", "same"), Binding: by, Parent: key,
		Claims: mostly(o, false, true), Manner: node.Manner{Lineage: oneOf(o, "", "a", "a/b"), Heir: mostly(o, false, true)},
	}}
}

func (o *fuzzer) respond(m node.Message) node.Reply {
	o.version.Version += mostly[uint64](o, 0, 1)
	r := o.reply(m, mostly(o, lease.Done, lease.Rejected, lease.AlreadyEnded), nil)
	r.Err = mostly[error](o, nil, nil, errors.New("broken"), &node.MalformedError{})
	r.Answer.Reason, r.Standing.State = mostly(o, lease.NoReason, lease.NoSuccessor, lease.SessionExpired), waitqueue.Waiting
	switch a := &r.Answer; {
	case beats(m):
		a.Code = mostly(o, lease.Renewed, mostly(o, lease.Renewed, lease.Rejected))
	case fetches(m):
		r.Set = o.anySet(m.Fetch)
	case claims(m):
		a.Code, a.Remaining = mostly(o, lease.Claimed, lease.Lost, lease.Rejected), mostly(o, a.Remaining, 0)
	case acquires(m):
		for _, scopeRequest := range m.Command.Acquire.Asks {
			a.More = append(a.More, lease.Lease{ID: scopeRequest.Lease, Scope: scopeRequest.Scope, Exclusive: true, State: lease.Granted})
		}
		a.Code, a.Lease, a.More = mostly(o, oneOf(o, lease.Acquired, lease.Acquired, lease.Queued), lease.Busy, lease.Rejected), &a.More[0], a.More[1:]
	}
	return r
}

func (o *fuzzer) anySet(f *node.Fetch) node.Set {
	set := node.Set{Version: o.version, Remaining: o.cfg.Budget.TTL}
	for _, id := range f.Leases {
		l := lease.Lease{ID: mostly(o, id, id, "stray"), Exclusive: true, State: mostly(o, lease.Live, lease.Granted, lease.Draining)}
		l.EndReason, l.SupersededBy = oneOf(o, lease.Unclaimed, lease.ForceReleased), mostly(o, "", "newer")
		set.Leases = append(set.Leases, node.SetLease{Lease: l, OwnRemaining: mostly(o, -1, 0, o.cfg.Budget.TTL)})
	}
	for _, id := range f.Requests {
		set.Waiting = append(set.Waiting, node.Standing{
			Place: ownership.Place{Request: mostly(o, id, "stray")}, State: oneOf(o, waitqueue.Waiting, waitqueue.Granted, waitqueue.Left),
		})
	}
	return set
}
