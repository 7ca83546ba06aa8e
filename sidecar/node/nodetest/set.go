package nodetest

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// FetchSet reads the set of the session. known and requests are the leases and the waiting
// requests that the node believes to be there.
func (c *Conn) FetchSet(ctx context.Context, session, nonce string, known, requests []string) (node.Set, error) {
	if err := c.checkSession(session, nonce); err != nil {
		return node.Set{}, err
	}
	got, err := c.replica.Nodes.FetchSet(ctx, c.caller, session, nonce, slices.Concat(known, requests))
	if err != nil {
		return node.Set{}, toNodeError(err)
	}
	set := node.Set{
		Refused:   got.Refused,
		Detail:    got.Detail,
		Version:   got.Version,
		Remaining: got.Remaining,
		History:   got.History,
		Leases:    mapSlice(got.Leases, func(l lease.Lease) node.SetLease { return toSetLease(l, got.Now) }),
		Owed:      mapSlice(got.Owed, roundTripLease),
		Waiting:   mapSlice(got.Waiters, func(w waitqueue.Waiter) node.QueueStatus { return toQueuePosition(inmemory.QueuedRequest{Waiter: w}) }),
	}
	for _, e := range got.Ended {
		set.Ended = append(set.Ended, node.Ended{Lease: roundTripLease(e.Lease), Successor: e.SuccessorSummary()})
	}
	return set, nil
}

func toSetLease(l lease.Lease, now time.Time) node.SetLease {
	out := node.SetLease{Lease: roundTripLease(l), OwnRemaining: -1, SupersededFor: max(l.SupersedeUntil.Sub(now), 0)}
	if !l.MaxUntil.IsZero() {
		out.OwnRemaining = max(l.MaxUntil.Sub(now), 0)
	}
	return out
}

// roundTripLease encodes and decodes a lease, so that it loses what the wire does not carry.
func roundTripLease(l lease.Lease) lease.Lease {
	l, _ = wire.FromLease(wire.ToLease(l, time.Time{})) // the scope of a stored lease always parses
	return l
}

func toQueuePosition(p inmemory.QueuedRequest) node.QueueStatus {
	w := p.Waiter
	out := node.QueueStatus{
		Request: w.ID, Position: p.Position, Parked: w.Parked, ParkedFor: w.ParkedFor, Usual: p.Usual,
		State:  w.State,
		Reason: w.Reason,
		Detail: w.Detail,
		Site:   w.Site,
		HeldBy: p.HeldBy,
		Scopes: w.Scopes(),
	}
	for _, a := range p.Ahead {
		out.Ahead = append(out.Ahead, ownership.Ahead{
			Request:  a.Waiter.ID,
			Holder:   a.Waiter.Holder,
			Scope:    a.Scope,
			Since:    a.Waiter.EnqueuedAt,
			Priority: a.Waiter.Priority,
			Why:      a.Why,
		})
	}
	return out
}

func mapSlice[V, T any](all []V, f func(V) T) (out []T) {
	for _, v := range all {
		out = append(out, f(v))
	}
	return out
}
