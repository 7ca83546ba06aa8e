package storetest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// changingList is a list whose rows are added and end while it is read.
type changingList[T any] struct {
	add    func() T
	end    func(row T, at time.Time)
	id     func(T) string
	cursor func(T) store.Cursor
	read   func(after *store.Cursor, limit int) ([]T, error)
}

// requireEachRowPagedOnce reads a list of seven open and three ended rows in pages of two. After
// each page a row is added. After the first one two rows end: one that was read, and one that was
// not. Each of the ten must be read once, in the order of the start. A list without ended rows
// loses those that end before they are read.
func (c changingList[T]) requireEachRowPagedOnce(t *testing.T, asOf time.Time, withEnded bool) {
	t.Helper()
	for i := range 10 {
		if row := c.add(); i%3 == 1 {
			c.end(row, asOf)
		}
	}
	start, err := c.read(nil, 0)
	require.NoError(t, err)
	var want, got []string
	for i, row := range start {
		if withEnded || i != 3 {
			want = append(want, c.id(row))
		}
	}
	require.GreaterOrEqual(t, len(want), 6)
	for after := (*store.Cursor)(nil); ; c.add() {
		rows, err := c.read(after, 2)
		require.NoError(t, err)
		require.LessOrEqual(t, len(rows), 2)
		if len(rows) == 0 {
			break
		}
		require.Less(t, len(got), 50, "the list does not end")
		for _, row := range rows {
			got = append(got, c.id(row))
		}
		if after == nil {
			c.end(start[0], asOf.Add(time.Microsecond))
			c.end(start[3], asOf.Add(time.Microsecond))
		}
		after = new(c.cursor(rows[len(rows)-1]))
	}
	require.Equal(t, want, slices.DeleteFunc(got, func(id string) bool { return !slices.Contains(want, id) }))
}

func testLeasePaging(t *testing.T, b *Bench) {
	for _, f := range []store.LeaseFilter{{Node: "n1"}, {Node: "n2", Ended: true}, {Node: "n3", Ended: true, Scope: scopeNamed(t, "history")}} {
		s := b.openSession(t, f.Node, MaxTTL)
		changingList[lease.Lease]{
			add: func() lease.Lease {
				if f.Scope.IsZero() {
					return b.acquireAndClaim(t, scopeNamed(t, b.nextID("s")), s)
				}
				return b.setLeaseState(t, b.acquireAndClaim(t, f.Scope, s), lease.Ended)
			},
			end: func(l lease.Lease, _ time.Time) { b.setLeaseState(t, l, lease.Ended) },
			id:  func(l lease.Lease) string { return l.ID }, cursor: f.Cursor,
			read: func(after *store.Cursor, limit int) ([]lease.Lease, error) {
				f.After, f.Limit = after, limit
				return b.Store.Leases(t.Context(), f)
			},
		}.requireEachRowPagedOnce(t, b.Start.Now, f.Ended)
	}
}

func testWaiterPaging(t *testing.T, b *Bench) {
	asOf, sc := b.Start.Now.Truncate(time.Microsecond), scopeNamed(t, "queue")
	for _, f := range []store.WaiterFilter{{}, {Ended: true}, {Scope: sc}, {Scope: sc, Ended: true}} {
		f.AsOf, f.Node = asOf, b.nextID("n")
		s := b.openSession(t, f.Node, MaxTTL)
		changingList[waitqueue.Waiter]{
			add: func() waitqueue.Waiter {
				w := b.newWaiter(s, 0, sc)
				w.OrderAt = asOf.Add(time.Duration(b.seq.Load()%3) * time.Second) // several share a time
				b.writeWaiters(t, w)
				return w
			},
			end: func(w waitqueue.Waiter, at time.Time) { b.writeWaiters(t, w.Serve(at)) },
			id:  func(w waitqueue.Waiter) string { return w.ID }, cursor: f.Cursor,
			read: func(after *store.Cursor, limit int) ([]waitqueue.Waiter, error) {
				f.After, f.Limit = after, limit
				return b.Store.Waiters(t.Context(), f)
			},
		}.requireEachRowPagedOnce(t, asOf, f.Ended)
	}
}

func testReservationPaging(t *testing.T, b *Bench) {
	asOf := b.Start.Now.Truncate(time.Microsecond)
	for _, ended := range []bool{false, true} {
		sc := scopeNamed(t, b.nextID("s"))
		f := store.PromiseFilter{On: sc.String(), Ended: ended, AsOf: asOf}
		put := func(sc scope.Scope, r reservation.Reservation) reservation.Reservation {
			require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), writeReservationsDecision(r)))
			return r
		}
		changingList[reservation.Reservation]{
			add: func() reservation.Reservation { return put(sc, b.newReservation(sc.String(), reservation.Units)) },
			end: func(r reservation.Reservation, at time.Time) {
				r.State, r.EndedAt = reservation.Released, at
				put(sc, r)
			},
			id: func(r reservation.Reservation) string { return r.ID }, cursor: f.Cursor,
			read: func(after *store.Cursor, limit int) ([]reservation.Reservation, error) {
				f.After, f.Limit = after, limit
				return b.Store.Promises(t.Context(), f)
			},
		}.requireEachRowPagedOnce(t, asOf, ended)
	}
}

func testKeyPaging(t *testing.T, b *Bench) {
	f := store.KeyFilter{Tenants: []string{"acme", "beta"}, AsOf: b.Start.Now.Truncate(time.Microsecond)}
	put := func(r idempotency.Record) idempotency.Record {
		require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Keys: []idempotency.Name{r.Name}}, func(store.Loaded) (store.Changes, error) {
			return store.Changes{Keys: []idempotency.Record{r}}, nil
		}))
		return r
	}
	changingList[idempotency.Record]{
		add: func() idempotency.Record { // several share a time
			return put(idempotency.Record{Name: keyNamed(b.nextID("k")), State: idempotency.InProgress, BegunAt: f.AsOf.Add(time.Duration(b.seq.Load()/4-99) * time.Second)})
		},
		end: func(r idempotency.Record, at time.Time) {
			r.State, r.EndedAt = idempotency.Succeeded, at
			put(r)
		},
		id: func(r idempotency.Record) string { return r.Name.Key }, cursor: f.Cursor,
		read: func(after *store.Cursor, limit int) ([]idempotency.Record, error) {
			f.After, f.Limit = after, limit
			return b.Store.Keys(t.Context(), f)
		},
	}.requireEachRowPagedOnce(t, f.AsOf, true)
	done, err := b.Store.CountKeys(t.Context(), store.KeyFilter{States: []idempotency.State{idempotency.Succeeded}, Limit: 1})
	require.NoError(t, err)
	require.Equal(t, 5, done)
	want := newListChecker(t, b.Store.Keys, b.Store.CountKeys)
	want(store.KeyFilter{Tenants: []string{}})
	want(store.KeyFilter{Tenants: []string{"beta"}})
}
