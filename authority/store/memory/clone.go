package memory

import (
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// These functions copy what a row points to, so that no caller shares memory with the store.

func shallowCopy[V any](v V) V { return v }

func clonePointer[V any](p *V) *V {
	if p == nil {
		return nil
	}
	v := *p
	return &v
}

func cloneCommand(c commandRow) commandRow {
	c.Result = slices.Clone(c.Result)
	return c
}

func cloneKeyRecord(k idempotency.Record) idempotency.Record {
	k.Late, k.Resolution = clonePointer(k.Late), clonePointer(k.Resolution)
	return k
}

func cloneNode(n nodeRow) nodeRow {
	n.Tenants, n.ResetHooks = slices.Clone(n.Tenants), slices.Clone(n.ResetHooks)
	n.Health.Uncertain, n.Health.ClockAhead = slices.Clone(n.Health.Uncertain), clonePointer(n.Health.ClockAhead)
	return n
}

func cloneToken(t store.JoinToken) store.JoinToken {
	t.Tenants = slices.Clone(t.Tenants)
	return t
}

func cloneSession(s lease.Session) lease.Session {
	s.Tenants = slices.Clone(s.Tenants)
	return s
}

func cloneLease(l lease.Lease) lease.Lease {
	l.Slots = slices.Clone(l.Slots)
	l.Marks = maps.Clone(l.Marks)
	return l
}

func cloneWaiter(w waitqueue.Waiter) waitqueue.Waiter {
	w.Asks, w.Devices = slices.Clone(w.Asks), slices.Clone(w.Devices)
	for i := range w.Asks {
		w.Asks[i].Expected = clonePointer(w.Asks[i].Expected)
	}
	return w
}

func cloneEvidence(e lease.Evidence) lease.Evidence {
	e.Observation = clonePointer(e.Observation)
	return e
}
