package sidecartest

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// waiter is a request in the queue, and what became of it.
type waiter struct {
	session string
	ask     node.AcquireCommand
	stands  node.Standing
}

// acquireLocked grants everything that is asked for, lets the request wait, or
// says why not.
func (a *Authority) acquireLocked(c node.Command) lease.Answer {
	for _, ask := range c.Acquire.Asks {
		if answer, ok := a.refusals[ask.Scope.String()]; ok {
			answer.Version = a.versionLocked()
			return answer
		}
	}
	w := &waiter{session: c.Session, ask: *c.Acquire, stands: node.Standing{Place: ownership.Place{Request: c.Acquire.Request}, State: waitqueue.Waiting}}
	holder := a.holderLocked(w.ask)
	switch {
	case holder == nil:
		leases := a.grantLocked(w)
		return lease.Answer{
			Code: lease.Acquired, Lease: &leases[0], More: leases[1:], Version: a.versionLocked(), Epoch: leases[0].Epoch, Remaining: a.ttl,
		}
	case c.Acquire.Wait <= 0:
		return lease.Answer{Code: lease.Busy, Holder: holder, Version: a.versionLocked()}
	}
	a.waiters = append(a.waiters, w)
	return lease.Answer{Code: lease.Queued, Holder: holder, Version: a.versionLocked()}
}

// holderLocked is who has any of it; nil when it is free.
func (a *Authority) holderLocked(ask node.AcquireCommand) *lease.Summary {
	for _, one := range ask.Asks {
		if o := a.others[one.Scope.String()]; o != nil {
			return o
		}
		for _, l := range a.leases {
			if l.Scope == one.Scope && (l.Exclusive || one.Units == 0) {
				return &lease.Summary{Scope: l.Scope, Lease: l.ID, Holder: l.Holder, Node: l.Node, Epoch: l.Epoch, State: l.State, Alive: true, ExpiresIn: a.ttl}
			}
		}
	}
	return nil
}

// grantLocked makes the leases. Who asks for units gets that many slots, those
// who ask beside him the next ones.
func (a *Authority) grantLocked(w *waiter) []lease.Lease {
	var out []lease.Lease
	for _, ask := range w.ask.Asks {
		a.epoch++
		a.version++
		l := lease.Lease{
			ID: ask.Lease, Scope: ask.Scope, Exclusive: ask.Units == 0, Slots: []int{0}, Holder: w.ask.Holder,
			Session: w.session, Node: "node-a", Epoch: a.epoch, State: lease.Granted,
		}
		if ask.Units > 0 {
			l.Slots = nil
			for range ask.Units {
				l.Slots = append(l.Slots, a.slots)
				a.slots++
			}
		}
		a.leases[l.ID] = l
		out = append(out, l)
	}
	w.stands.State = waitqueue.Granted
	return out
}

// serveLocked grants on, in order.
func (a *Authority) serveLocked() {
	for _, w := range a.waiters {
		if w.stands.State == waitqueue.Waiting && a.holderLocked(w.ask) == nil {
			a.grantLocked(w)
		}
	}
}

func (a *Authority) waiterLocked(request string) *waiter {
	at := slices.IndexFunc(a.waiters, func(w *waiter) bool { return w.ask.Request == request })
	if at < 0 {
		return nil
	}
	return a.waiters[at]
}

func (a *Authority) cancelLocked(c *node.CancelCommand) lease.Answer {
	w := a.waiterLocked(c.Request)
	if w == nil || w.stands.State != waitqueue.Waiting {
		return lease.Answer{Code: lease.AlreadyEnded, Version: a.versionLocked()}
	}
	w.stands.State, w.stands.Reason = waitqueue.Left, lease.Cancelled
	return lease.Answer{Code: lease.Done}
}

// releaseLocked ends a lease and grants its scope on, to who was chosen for it
// before all others.
func (a *Authority) releaseLocked(r node.ReleaseCommand) lease.Answer {
	heir := a.waiterLocked(r.HandOnTo)
	if r.HandOnTo != "" && (heir == nil || heir.stands.State != waitqueue.Waiting) {
		return lease.Answer{Code: lease.Rejected, Reason: lease.NoSuccessor, Detail: "request " + r.HandOnTo + " does not wait"}
	}
	delete(a.leases, r.Lease)
	a.version++
	v := a.versionLocked()
	if heir != nil {
		a.grantLocked(heir)
	}
	a.serveLocked()
	a.releases <- r
	return lease.Answer{Code: lease.Done, Version: v}
}

// Waiting implements keeper.Link.
func (a *Authority) Waiting(_ context.Context, request string) (node.Standing, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.waiterLocked(request)
	if a.silent || w == nil {
		return node.Standing{}, keeper.ErrUnreachable
	}
	out := w.stands
	out.HeldBy = a.holderLocked(w.ask)
	out.Position = 1
	for _, other := range a.waiters {
		if other == w {
			break
		}
		if other.stands.State == waitqueue.Waiting {
			out.Position++
			out.Ahead = append(out.Ahead, ownership.Ahead{Request: other.ask.Request, Holder: other.ask.Holder, Scope: other.ask.Asks[0].Scope, Why: "came earlier"})
		}
	}
	return out, nil
}

// Expel ends the waiting of everybody who waits for a scope, and tells him why.
func (a *Authority) Expel(s scope.Scope, why lease.Reason, detail string) {
	a.change(func() {
		for _, w := range a.waitingFor(s) {
			w.stands.State, w.stands.Reason, w.stands.Detail = waitqueue.Left, why, detail
		}
	})
}

// Park says of everybody who waits for a scope why time and releases alone do
// not end that.
func (a *Authority) Park(s scope.Scope, why string) {
	a.change(func() {
		for _, w := range a.waitingFor(s) {
			w.stands.Parked = why
		}
	})
}

// Forget loses all requests, as a cut of history does.
func (a *Authority) Forget() { a.change(func() { a.waiters = nil }) }

// Supersede asks the sidecar's holders of a scope to stop for somebody.
func (a *Authority) Supersede(s scope.Scope, by string) {
	a.change(func() {
		for id, l := range a.leases {
			if l.Scope == s {
				l.SupersededBy = by
				a.leases[id] = l
			}
		}
	})
}

// change does something to the sidecar's set, and tells him.
func (a *Authority) change(f func()) {
	a.mu.Lock()
	f()
	a.version++
	v, nudge := a.versionLocked(), a.nudge
	a.mu.Unlock()
	nudge(v)
}

func (a *Authority) waitingFor(s scope.Scope) []*waiter {
	return slices.DeleteFunc(slices.Clone(a.waiters), func(w *waiter) bool {
		return w.stands.State != waitqueue.Waiting || !slices.ContainsFunc(w.ask.Asks, func(one node.LeaseAsk) bool { return one.Scope == s })
	})
}
