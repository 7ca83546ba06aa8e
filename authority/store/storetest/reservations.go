package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

func reservationCases() []Case {
	return []Case{
		{"reservation/every field comes back", promiseRoundTrip},
		{"reservation/FC80 a waiting transaction is shown what was promised meanwhile", promiseWaits},
		{"reservation/a consumed one is loaded while its lease has not ended", promiseConsumed},
		{"reservation/what starts later is loaded where it matters", promisesAhead},
		{"reservation/what has ended stays ended", promiseEnded},
		{"reservation/a freeze is on what its pattern matches, of its tenant", freezeCovers},
		{"reservation/whoever changes a freeze waits for the one before", freezeWaits},
		{"reservation/prune keeps what is alive", promisePruned},
	}
}

func (b *Bench) promise(on string, kind reservation.Kind) reservation.Reservation {
	at := b.Start.Now.Add(time.Minute).Truncate(time.Microsecond)
	r := reservation.Reservation{ID: b.id("R"), Kind: kind, On: on, Owner: "person:op2", StartsAt: at, ExpiresAt: at.Add(time.Hour), State: reservation.Pending}
	if kind == reservation.Units {
		r.Units = 1
	}
	return r
}

func promises(rs ...reservation.Reservation) func(store.Loaded) (store.Changes, error) {
	return func(store.Loaded) (store.Changes, error) { return store.Changes{Promises: rs}, nil }
}

func on(scopes ...scope.Scope) store.Batch { return store.Batch{Scopes: scopes} }

// promised is what a transaction on sc is shown.
func (b *Bench) promised(t *testing.T, sc scope.Scope) (out []reservation.Reservation) {
	t.Helper()
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), func(l store.Loaded) (store.Changes, error) {
		out = l.Promises[sc.ID()]
		return store.Changes{}, nil
	}))
	return out
}

func promiseRoundTrip(t *testing.T, b *Bench) {
	sc := named(t, "full")
	units, drain := b.promise(sc.String(), reservation.Units), b.promise(sc.String(), reservation.Drain)
	units.Units, units.Hard, units.State = 3, true, reservation.Active
	drain.Cause, drain.Why, drain.ExpiresAt = reservation.Unhealthy, "no console", time.Time{}
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), promises(units, drain)))
	require.Equal(t, []reservation.Reservation{units, drain}, b.promised(t, sc))

	drain, err := drain.Release("person:ann", "new cable", drain.StartsAt.Add(time.Second))
	require.NoError(t, err)
	units.ExpiresAt = units.ExpiresAt.Add(time.Hour)
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), promises(units, drain)))
	require.Equal(t, []reservation.Reservation{units}, b.promised(t, sc))

	other := b.DB.Open(t)
	for want, f := range map[*[]reservation.Reservation]store.PromiseFilter{
		{units}: {}, {units, drain}: {Tenant: "acme", Ended: true}, {drain}: {ID: drain.ID, Ended: true}, {}: {Tenant: "umbrella", Ended: true},
	} {
		got, err := other.Promises(t.Context(), f)
		require.NoError(t, err)
		require.ElementsMatch(t, *want, got, "%+v", f)
	}
	first, err := other.Promises(t.Context(), store.PromiseFilter{On: sc.String(), Ended: true, Limit: 1})
	require.NoError(t, err)
	require.Equal(t, []reservation.Reservation{units}, first, "those that are alive come first")
}

func promiseWaits(t *testing.T, b *Bench) {
	sc := named(t, "booked")
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), setEpoch(sc, 0)))
	mine := b.promise(sc.String(), reservation.Units)
	var seen []reservation.Reservation
	b.pair(t, on(sc), on(sc), promises(mine), func(l store.Loaded) (store.Changes, error) {
		seen = l.Promises[sc.ID()]
		return store.Changes{}, nil
	})
	require.Equal(t, []reservation.Reservation{mine}, seen)
}

func promiseConsumed(t *testing.T, b *Bench) {
	sc := named(t, "consumed")
	s := b.open(t, "n1", MaxTTL)
	l := b.hold(t, sc, s)
	r := b.promise(sc.String(), reservation.Units)
	used, err := r.Consume(l.ID, r.StartsAt)
	require.NoError(t, err)
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), promises(used)))
	require.Equal(t, []reservation.Reservation{used}, b.promised(t, sc))
	l.State, l.EndReason, l.EndedAt = lease.Ended, lease.Released, l.AcquiredAt.Add(time.Second)
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	require.Empty(t, b.promised(t, sc))
}

// Any lease would read years of bookings otherwise.
func promisesAhead(t *testing.T, b *Bench) {
	sc := named(t, "busy-lab")
	in := func(hours int, hard bool) reservation.Reservation {
		r := b.promise(sc.String(), reservation.Units)
		r.StartsAt, r.Hard = r.StartsAt.Add(time.Duration(hours)*time.Hour), hard
		r.ExpiresAt = r.StartsAt.Add(time.Hour)
		return r
	}
	next, later, near, far := in(2, false), in(5, false), in(3, true), in(30, true)
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), promises(next, later, near, far)))
	load := func(batch store.Batch) (out []reservation.Reservation) {
		batch.Scopes = []scope.Scope{sc}
		require.NoError(t, b.Store.Transact(t.Context(), batch, func(l store.Loaded) (store.Changes, error) {
			out = l.Promises[sc.ID()]
			return store.Changes{}, nil
		}))
		return out
	}
	require.Equal(t, []reservation.Reservation{next, near}, load(store.Batch{Ahead: 4 * time.Hour}))
	require.Equal(t, []reservation.Reservation{next, near, far}, load(store.Batch{}), "a lease without bound reaches any time")
	all := []reservation.Reservation{next, later, near, far}
	require.Equal(t, all, load(store.Batch{Calendar: true}))
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[sc.ID()]
		rec.Queued = 1
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	}))
	require.Equal(t, all, load(store.Batch{}), "a waiting request may name any of them")
}

func promiseEnded(t *testing.T, b *Bench) {
	sc := named(t, "over")
	r := b.promise(sc.String(), reservation.Units)
	over, err := r.Release("person:op2", "", r.StartsAt)
	require.NoError(t, err)
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), promises(over)))
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), promises(r)))
	require.Empty(t, b.promised(t, sc))
}

func freezeCovers(t *testing.T, b *Bench) {
	prod, test := named(t, "prod-eu"), named(t, "test")
	foreign, err := scope.New("umbrella", scope.Environment, "prod-eu")
	require.NoError(t, err)
	f := b.promise("acme/environment:prod-*", reservation.Freeze)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, promises(f)))
	require.NoError(t, b.Store.Transact(t.Context(), on(prod, test, foreign), func(l store.Loaded) (store.Changes, error) {
		require.Equal(t, map[scope.ID][]reservation.Reservation{prod.ID(): {f}}, l.Promises)
		return store.Changes{}, nil
	}))
}

func freezeWaits(t *testing.T, b *Bench) {
	f := b.promise("acme/*", reservation.Freeze)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, promises(f)))
	lifted, err := f.Release("person:ann", "done", f.StartsAt)
	require.NoError(t, err)
	named := store.Batch{Freezes: []string{f.ID, "unknown"}}
	var seen map[string]reservation.Reservation
	b.pair(t, named, named, promises(lifted), func(l store.Loaded) (store.Changes, error) {
		seen = l.Freezes
		return store.Changes{}, nil
	})
	require.Equal(t, map[string]reservation.Reservation{f.ID: lifted}, seen)
}

func promisePruned(t *testing.T, b *Bench) {
	sc := named(t, "pruned")
	alive, old := b.promise(sc.String(), reservation.Units), b.promise(sc.String(), reservation.Units)
	old, err := old.Release("person:op2", "", b.Start.Now.Add(-2*time.Hour))
	require.NoError(t, err)
	require.NoError(t, b.Store.Transact(t.Context(), on(sc), promises(alive, old)))
	left := func(ended time.Duration) int {
		require.NoError(t, b.Store.Prune(t.Context(), store.Retention{Commands: time.Hour, Ended: ended, Audit: time.Hour}, 100))
		all, err := b.Store.Promises(t.Context(), store.PromiseFilter{Ended: true})
		require.NoError(t, err)
		return len(all)
	}
	require.Equal(t, 2, left(3*time.Hour))
	require.Equal(t, 1, left(time.Hour))
}
