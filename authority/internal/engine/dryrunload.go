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
	maxDryRunWaiters = 1000   // of each scope
	maxDryRunEffects = 10_000 // of each lease
)

// NewDryRun copies the records of scopes, and of all others that their waiting requests need. It uses
// plain reads, so it takes no lock and delays no grant. The copy may therefore mix several moments.
func (e *Engine) NewDryRun(ctx context.Context, scopes ...scope.Scope) (*DryRun, error) {
	d := &DryRun{
		Scopes:       map[scope.Scope]lease.Record{},
		Leases:       map[string]lease.Lease{},
		Waiters:      map[string]waitqueue.Waiter{},
		decider:      e.newDryRunDecider(),
		sessions:     map[string]lease.Session{},
		evidence:     map[string]lease.Evidence{},
		reservations: map[string]reservation.Reservation{},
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
	reservationsErr := d.copyReservations(ctx, e.store)
	sessionsErr := d.copySessions(ctx, e.store, d.Queue(), nil)
	if err := errors.Join(reservationsErr, sessionsErr); err != nil {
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
	known := store.Loaded{Now: h.watch.Now(at), Generation: h.generation}
	pause := h.watch.Pause(at)
	h.mu.Unlock()
	f := e.buildFacts(known, e.shortenPause(pause))
	f.DataLoss = e.DataLoss()
	f.Domains = e.domains.Map()
	f.Out = e.checkSiteMayRenew() != nil
	return f
}

// copyScope returns the other scopes that a transaction on sc may lock.
func (d *DryRun) copyScope(ctx context.Context, s store.Store, sc scope.Scope) (related []scope.Scope, _ error) {
	view, err := s.Scope(ctx, sc)
	if err != nil {
		return nil, err
	}
	rec := view.Record
	if rec.State == "" { // the scope was never used
		rec = lease.Record{Scope: sc, State: lease.Open}
	}
	d.Scopes[sc] = rec
	putAll(d.Leases, view.Leases, leaseID)
	maps.Copy(d.sessions, view.Sessions)
	if rec.State != lease.Open {
		if err := d.copyUnsettled(ctx, s, sc); err != nil {
			return nil, err
		}
	}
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
		d.Waiters[w.ID] = w
		related = append(related, w.Scopes()...)
	}
	if device.IsQueue(sc) {
		for _, member := range inv.Pool(sc) {
			related = append(related, member.Scope)
		}
	}
	return related, err
}

func (d *DryRun) copyReservations(ctx context.Context, s store.Store) (err error) {
	var found []reservation.Reservation
	if indexed, ok := s.(store.Lookups); ok {
		found, err = indexed.ReservationsOn(ctx, slices.Collect(maps.Keys(d.Scopes)))
	} else {
		found, err = s.Promises(ctx, store.PromiseFilter{})
	}
	putAll(d.reservations, found, reservationID)
	return err
}

// AddReservation adds the reservation that an action changes. A freeze may cover no scope of the copy.
func (d *DryRun) AddReservation(r reservation.Reservation) { d.reservations[r.ID] = r }

func (d *DryRun) copySessions(ctx context.Context, s store.Store, waiters []waitqueue.Waiter, leases []lease.Lease) (err error) {
	ids := map[string]bool{}
	for _, w := range waiters {
		ids[w.Session] = true
	}
	for _, l := range leases {
		ids[l.Session] = true
	}
	if len(ids) == 0 {
		return nil
	}
	var found []lease.Session
	if indexed, ok := s.(store.Lookups); ok {
		found, err = indexed.SessionsByID(ctx, slices.Collect(maps.Keys(ids)))
	} else {
		found, err = s.Sessions(ctx)
	}
	putAll(d.sessions, found, sessionID)
	return err
}

func (d *DryRun) copyUnsettled(ctx context.Context, s store.Store, sc scope.Scope) error {
	unsettled, err := s.Unsettled(ctx, sc, math.MaxInt32)
	for _, l := range unsettled {
		effects, err := s.EffectsUnder(ctx, l, maxDryRunEffects)
		if err != nil {
			return err
		}
		effects = slices.DeleteFunc(effects, func(e lease.Evidence) bool { return !e.Unresolved() })
		d.Leases[l.ID] = l
		d.Partial = d.Partial || len(effects) == maxDryRunEffects
		putAll(d.evidence, effects, evidenceID)
	}
	return err
}

// AddDeadlockCandidates adds to a copy what an action needs that can cause a deadlock.
func (e *Engine) AddDeadlockCandidates(ctx context.Context, d *DryRun) (err error) {
	d.ring, d.kin, err = e.store.Ring(ctx)
	if err != nil {
		return err
	}
	return d.copySessions(ctx, e.store, d.ring, d.kin)
}
