package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Limits of the copy of a DryRun.
const (
	MaxDryRunScopes  = 200
	maxDryRunWaiters = 1000 // of each scope
)

// NewDryRun copies the records of scopes, and of all others that their waiting requests need. It uses
// plain reads, so it takes no lock and delays no grant. The copy may therefore mix several moments.
func (e *Engine) NewDryRun(ctx context.Context, scopes ...scope.Scope) (*DryRun, error) {
	d := &DryRun{
		Scopes: map[scope.Scope]lease.Record{}, Leases: map[string]lease.Lease{}, Waiters: map[string]waitqueue.Waiter{}, decider: e.newDryRunDecider(),
		sessions: map[string]lease.Session{}, evidence: map[string]lease.Evidence{}, reservations: map[string]reservation.Reservation{},
	}
	for next := slices.Clone(scopes); len(next) > 0; next = next[1:] {
		if _, copied := d.Scopes[next[0]]; copied {
			continue
		}
		if len(d.Scopes) == MaxDryRunScopes {
			d.Partial = true
			break
		}
		related, err := d.copyScope(ctx, e.store, next[0])
		if err != nil {
			return nil, fmt.Errorf("read %s for a dry run: %w", next[0], err)
		}
		next = append(next, related...)
	}
	if err := d.copySharedRecords(ctx, e.store); err != nil {
		return nil, fmt.Errorf("read for a dry run: %w", err)
	}
	d.facts = e.buildDryRunFacts()
	return d, nil
}

// newDryRunDecider has a free list of its own, because that of the writer is not safe for concurrent use.
func (e *Engine) newDryRunDecider() decide.Decider {
	o := e.opts
	return decide.Decider{Sealer: o.Sealer, Policies: o.Policies, Aging: o.Aging, Devices: decide.Devices{
		Rules: inventory.Rules{PolicyOf: o.Policies, MayAcquire: o.MayAcquire}, Free: inventory.NewFreeList(o.Devices.Load()),
	}}
}

func (e *Engine) buildDryRunFacts() lease.Facts {
	h := &e.history
	h.mu.Lock()
	at := e.opts.Clock.Boot()
	known, pause := store.Loaded{Now: h.watch.Now(at), Generation: h.generation}, h.watch.Pause(at)
	h.mu.Unlock()
	f := e.buildFacts(known, e.shortenPause(pause))
	f.Domains, f.Out = e.domains.Map(), e.checkSiteMayRenew() != nil
	return f
}

// copyScope returns the other scopes that a transaction on sc may lock.
func (d *DryRun) copyScope(ctx context.Context, s store.Store, sc scope.Scope) (related []scope.Scope, _ error) {
	view, err := s.Scope(ctx, sc)
	if err != nil {
		return nil, err
	}
	rec := view.Record
	if rec.State == "" { // it was never used
		rec = lease.Record{Scope: sc, State: lease.Open}
	}
	d.Scopes[sc] = rec
	putAll(d.Leases, view.Leases, leaseID)
	maps.Copy(d.sessions, view.Sessions)
	inv := d.decider.Devices.Free.Inventory()
	if found := inv.Find(sc); found != nil {
		related = append(related, inv.QueueOf(found))
	}
	if rec.Queued == 0 {
		return related, nil
	}
	waiters, err := s.Waiters(ctx, store.WaiterFilter{Scope: sc, Limit: maxDryRunWaiters})
	d.Partial = d.Partial || rec.Queued > maxDryRunWaiters
	for _, w := range waiters {
		d.Waiters[w.ID], related = w, append(related, w.Scopes()...)
	}
	if device.IsQueue(sc) {
		for _, member := range inv.Pool(sc) {
			related = append(related, member.Scope)
		}
	}
	return related, err
}

// copySharedRecords reads for all scopes at once what is few in the whole store.
func (d *DryRun) copySharedRecords(ctx context.Context, s store.Store) error {
	alive, err := s.Promises(ctx, store.PromiseFilter{})
	putAll(d.reservations, alive, reservationID)
	if err == nil && slices.ContainsFunc(slices.Collect(maps.Values(d.Scopes)), func(r lease.Record) bool { return r.State != lease.Open }) {
		err = d.copyUnsettled(ctx, s)
	}
	if err != nil || len(d.Waiters) == 0 {
		return err
	}
	open, err := s.Sessions(ctx)
	putAll(d.sessions, open, sessionID)
	return err
}

func (d *DryRun) copyUnsettled(ctx context.Context, s store.Store) error {
	unsettled, errLeases := s.Unsettled(ctx, scope.Scope{}, math.MaxInt32)
	for _, l := range unsettled {
		if _, copied := d.Scopes[l.Scope]; copied {
			d.Leases[l.ID] = l
		}
	}
	open, err := s.OpenEffects(ctx)
	putAll(d.evidence, open, evidenceID)
	return errors.Join(errLeases, err)
}

// AddDeadlockCandidates adds to a copy what an action needs that can cause a deadlock.
func (e *Engine) AddDeadlockCandidates(ctx context.Context, d *DryRun) (err error) {
	d.ring, d.kin, err = e.store.Ring(ctx)
	return err
}
