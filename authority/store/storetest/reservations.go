package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

func reservationCases() []Case {
	return []Case{
		{"reservation/every field comes back", testReservationRoundTrip},
		{"reservation/FC80 a waiting transaction is shown what was promised meanwhile", testWaitingTransactionSeesNewReservation},
		{"reservation/a consumed one is loaded while its lease has not ended", testConsumedReservationLoadsWithLease},
		{"reservation/what starts later is loaded where it matters", testFutureReservationsLoadWhenRelevant},
		{"reservation/what has ended stays ended", testEndedReservationStaysEnded},
		{"reservation/a freeze is on what its pattern matches, of its tenant", testFreezeCoversMatchingScopes},
		{"reservation/whoever changes a freeze waits for the one before", testFreezeChangesAreSerialized},
		{"reservation/prune keeps what is alive", testPruneKeepsLiveReservations},
	}
}

func (b *Bench) newReservation(on string, kind reservation.Kind) reservation.Reservation {
	at := b.Start.Now.Add(time.Minute).Truncate(time.Microsecond)
	r := reservation.Reservation{ID: b.nextID("R"), Kind: kind, On: on, Owner: "person:op2", StartsAt: at, ExpiresAt: at.Add(time.Hour), State: reservation.Pending}
	if kind == reservation.Units {
		r.Units = 1
	}
	return r
}

func writeReservationsDecision(rs ...reservation.Reservation) func(store.Loaded) (store.Changes, error) {
	return func(store.Loaded) (store.Changes, error) { return store.Changes{Reservations: rs}, nil }
}

func batchOn(scopes ...scope.Scope) store.Batch { return store.Batch{Scopes: scopes} }

// loadReservations returns the reservations that a transaction on sc loads.
func (b *Bench) loadReservations(t *testing.T, sc scope.Scope) (out []reservation.Reservation) {
	t.Helper()
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), func(l store.Loaded) (store.Changes, error) {
		out = l.Reservations[sc.ID()]
		return store.Changes{}, nil
	}))
	return out
}

func testReservationRoundTrip(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "full")
	units, drain := b.newReservation(sc.String(), reservation.Units), b.newReservation(sc.String(), reservation.Drain)
	units.Units = 3
	units.Hard = true
	units.State = reservation.Active
	drain.Cause = reservation.Unhealthy
	drain.Why = "no console"
	drain.ExpiresAt = time.Time{}
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(units, drain)))
	require.Equal(t, []reservation.Reservation{units, drain}, b.loadReservations(t, sc))

	drain, err := drain.Release("person:ann", "new cable", drain.StartsAt.Add(time.Second))
	require.NoError(t, err)
	units.ExpiresAt = units.ExpiresAt.Add(time.Hour)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(units, drain)))
	require.Equal(t, []reservation.Reservation{units}, b.loadReservations(t, sc))

	other := b.DB.Open(t)
	for want, f := range map[*[]reservation.Reservation]store.ReservationFilter{
		{units}: {}, {units, drain}: {Tenant: "acme", Ended: true}, {drain}: {ID: drain.ID, Ended: true}, {}: {Tenant: "umbrella", Ended: true},
	} {
		got, err := other.ListReservations(t.Context(), f)
		require.NoError(t, err)
		require.ElementsMatch(t, *want, got, "%+v", f)
	}
	first, err := other.ListReservations(t.Context(), store.ReservationFilter{On: sc.String(), Ended: true, Limit: 1})
	require.NoError(t, err)
	require.Equal(t, []reservation.Reservation{units}, first, "those that are alive come first")
}

func testWaitingTransactionSeesNewReservation(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "booked")
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), setEpochDecision(sc, 0)))
	mine := b.newReservation(sc.String(), reservation.Units)
	var seen []reservation.Reservation
	b.runContendingTransactions(t, batchOn(sc), batchOn(sc), writeReservationsDecision(mine), func(l store.Loaded) (store.Changes, error) {
		seen = l.Reservations[sc.ID()]
		return store.Changes{}, nil
	})
	require.Equal(t, []reservation.Reservation{mine}, seen)
}

func testConsumedReservationLoadsWithLease(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "consumed")
	s := b.openSession(t, "n1", MaxTTL)
	l := b.acquireAndClaim(t, sc, s)
	r := b.newReservation(sc.String(), reservation.Units)
	used, err := r.Consume(l.ID, r.StartsAt)
	require.NoError(t, err)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(used)))
	require.Equal(t, []reservation.Reservation{used}, b.loadReservations(t, sc))
	l.State = lease.Ended
	l.EndReason = lease.Released
	l.EndedAt = l.AcquiredAt.Add(time.Second)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	require.Empty(t, b.loadReservations(t, sc))
}

// Any lease would read years of bookings otherwise.
func testFutureReservationsLoadWhenRelevant(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "busy-lab")
	in := func(hours int, hard bool) reservation.Reservation {
		r := b.newReservation(sc.String(), reservation.Units)
		r.StartsAt, r.Hard = r.StartsAt.Add(time.Duration(hours)*time.Hour), hard
		r.ExpiresAt = r.StartsAt.Add(time.Hour)
		return r
	}
	next := in(2, false)
	later := in(5, false)
	near := in(3, true)
	far := in(30, true)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(next, later, near, far)))
	load := func(batch store.Batch) (out []reservation.Reservation) {
		batch.Scopes = []scope.Scope{sc}
		require.NoError(t, b.Store.Transact(t.Context(), batch, func(l store.Loaded) (store.Changes, error) {
			out = l.Reservations[sc.ID()]
			return store.Changes{}, nil
		}))
		return out
	}
	require.Equal(t, []reservation.Reservation{next, near}, load(store.Batch{Ahead: 4 * time.Hour}))
	require.Equal(t, []reservation.Reservation{next, near, far}, load(store.Batch{}), "a lease without bound reaches any time")
	all := []reservation.Reservation{next, later, near, far}
	require.Equal(t, all, load(store.Batch{Calendar: true}))
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[sc.ID()]
		rec.Queued = 1
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	}))
	require.Equal(t, all, load(store.Batch{}), "a waiting request may name any of them")
}

func testEndedReservationStaysEnded(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "over")
	r := b.newReservation(sc.String(), reservation.Units)
	over, err := r.Release("person:op2", "", r.StartsAt)
	require.NoError(t, err)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(over)))
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(r)))
	require.Empty(t, b.loadReservations(t, sc))
}

func testFreezeCoversMatchingScopes(t *testing.T, b *Bench) {
	prod, test := scopeNamed(t, "prod-eu"), scopeNamed(t, "test")
	foreign, err := scope.New("umbrella", scope.Environment, "prod-eu")
	require.NoError(t, err)
	f := b.newReservation("acme/environment:prod-*", reservation.Freeze)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, writeReservationsDecision(f)))
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(prod, test, foreign), func(l store.Loaded) (store.Changes, error) {
		require.Equal(t, map[scope.ID][]reservation.Reservation{prod.ID(): {f}}, l.Reservations)
		return store.Changes{}, nil
	}))
}

func testFreezeChangesAreSerialized(t *testing.T, b *Bench) {
	f := b.newReservation("acme/*", reservation.Freeze)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, writeReservationsDecision(f)))
	lifted, err := f.Release("person:ann", "done", f.StartsAt)
	require.NoError(t, err)
	named := store.Batch{Freezes: []string{f.ID, "unknown"}}
	var seen map[string]reservation.Reservation
	b.runContendingTransactions(t, named, named, writeReservationsDecision(lifted), func(l store.Loaded) (store.Changes, error) {
		seen = l.Freezes
		return store.Changes{}, nil
	})
	require.Equal(t, map[string]reservation.Reservation{f.ID: lifted}, seen)
}

func testPruneKeepsLiveReservations(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "pruned")
	alive, old := b.newReservation(sc.String(), reservation.Units), b.newReservation(sc.String(), reservation.Units)
	old, err := old.Release("person:op2", "", b.Start.Now.Add(-2*time.Hour))
	require.NoError(t, err)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(alive, old)))
	left := func(ended time.Duration) int {
		require.NoError(t, b.prune(t.Context(), store.Retention{Commands: time.Hour, Ended: ended, Audit: time.Hour}, 100))
		all, err := b.Store.ListReservations(t.Context(), store.ReservationFilter{Ended: true})
		require.NoError(t, err)
		return len(all)
	}
	require.Equal(t, 2, left(3*time.Hour))
	require.Equal(t, 1, left(time.Hour))
}
