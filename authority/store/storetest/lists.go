package storetest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

func listCases() []Case {
	return []Case{
		{"list/leases by pattern, state, holder and text, with their count", testLeaseFilters},
		{"list/requests by pattern, state, holder and text, with their count", testWaiterFilters},
		{"list/promises by pattern, with the freezes that overlap it", testReservationFilters},
		{"list/leases of sessions and closed scopes are counted", testHeldAndClosedCounts},
		{"list/positions in each queue", testQueuePositions},
		{"list/pages of leases that come and end", testLeasePaging},
		{"list/pages of requests that come and end", testWaiterPaging},
		{"list/pages of promises that come and end", testReservationPaging},
		{"list/pages of idempotency records that come and end", testKeyPaging},
	}
}

func mustParseScope(t testing.TB, text string) scope.Scope {
	t.Helper()
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return s
}

// newListChecker returns a function which requires that a filter lists these rows in this order,
// and counts as many.
func newListChecker[F, T any](t *testing.T, list func(context.Context, F) ([]T, error), count func(context.Context, F) (int, error)) func(F, ...T) {
	return func(f F, want ...T) {
		t.Helper()
		got, err := list(t.Context(), f)
		require.NoError(t, err, "%+v", f)
		require.Equal(t, append([]T{}, want...), append([]T{}, got...), "%+v", f)
		n, err := count(t.Context(), f)
		require.NoError(t, err, "%+v", f)
		require.Equal(t, len(want), n, "%+v", f)
	}
}

// setLeaseState puts a lease into a state, unless it has that state.
func (b *Bench) setLeaseState(t testing.TB, l lease.Lease, state lease.State) lease.Lease {
	t.Helper()
	if l.State == state {
		return l
	}
	if l.State = state; state == lease.Ended {
		l.EndedAt, l.EndReason = b.Start.Now.Truncate(time.Microsecond), lease.Released
	}
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(l.Scope), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	return l
}

func testLeaseFilters(t *testing.T, b *Bench) {
	one, two := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	over := b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, "eu-0"), one), lease.Ended)
	eu, us := b.acquireAndClaim(t, scopeNamed(t, "eu_1"), one), b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, "us-1"), two), lease.Draining)
	board := b.acquireAndClaim(t, mustParseScope(t, "beta/device:Board"), two)
	type f = store.LeaseFilter
	want := newListChecker(t, b.Store.Leases, b.Store.CountLeases)
	want(f{}, board, us, eu)
	want(f{Scopes: store.Selection{{}}})
	want(f{Scopes: store.Selection{{"acme/environment:eu*", "beta/*"}}, Ended: true}, board, eu, over)
	want(f{Scopes: store.Selection{{"acme/*", "beta/*"}, {"*1"}}}, us, eu)
	want(f{Scopes: store.Selection{{"*:eu_*"}}, Ended: true}, eu)
	want(f{Scopes: store.Selection{{"*:board", "*:eu?1", "*:[eu]*", "*:e%", `*\`, "*' OR '' = '"}}})
	want(f{State: lease.Draining}, us)
	want(f{State: lease.Ended, Ended: true}, over)
	want(f{Holder: lease.Holder{Kind: lease.HolderRun, ID: "n2"}}, board, us)
	want(f{Holder: lease.Holder{Kind: lease.HolderRun}, Node: "n1"}, eu)
	want(f{Holder: lease.Holder{Kind: lease.HolderRelease, ID: "n2"}})
	want(f{Search: "bOARD"}, board)
	want(f{Search: "run:N1"}, eu)
	want(f{Search: us.ID}, us)
	want(f{Search: "u_", Ended: true}, eu)
	want(f{Search: "%"})
	want(f{FromID: us.ID}, board, us)
}

func testWaiterFilters(t *testing.T, b *Bench) {
	one, two := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	prod, secret := scopeNamed(t, "prod"), mustParseScope(t, "beta/environment:secret")
	gone, both, own, urgent := b.newWaiter(one, 0, prod), b.newWaiter(one, 0, prod, secret), b.newWaiter(two, 0, secret), b.newWaiter(two, 9, prod)
	both = both.Park(secret, "frozen")
	own.Holder = lease.Holder{Kind: lease.HolderRelease, ID: `release:Größe "7"`}
	b.writeWaiters(t, gone, both, own, urgent)
	gone = gone.Leave(b.Start.Now, lease.Cancelled, "")
	b.writeWaiters(t, gone)
	type f = store.WaiterFilter
	acme := store.Selection{{"acme/*"}}
	want := newListChecker(t, b.Store.Waiters, b.Store.CountWaiters)
	want(f{}, urgent, both, own)
	want(f{Scopes: store.Selection{{}}})
	want(f{Scopes: acme, Ended: true}, urgent, both, gone)
	want(f{Scope: prod, Ended: true, AsOf: b.Start.Now}, urgent, both, gone)
	want(f{Scope: secret, Node: "n2"}, own)
	want(f{Parked: true}, both)
	want(f{State: waitqueue.Left, Ended: true}, gone)
	want(f{Holder: lease.Holder{Kind: lease.HolderRelease, ID: `Größe "7"`}}, own)
	want(f{Holder: both.Holder}, both)
	want(f{Search: `größe "`}, own)
	want(f{Search: "GRÖ"})
	want(f{FromID: own.ID}, urgent, own)
	want(f{Search: urgent.ID}, urgent)
	want(f{Search: "secret"}, both, own)
	want(f{Search: "secret", Scopes: acme})
	want(f{Tenant: "beta", Scopes: acme})
}

func testReservationFilters(t *testing.T, b *Bench) {
	eu, us := scopeNamed(t, "eu-1"), scopeNamed(t, "us-1")
	inEU, inUS := b.newReservation(eu.String(), reservation.Units), b.newReservation(us.String(), reservation.Drain)
	all, ofUS, foreign := b.newReservation("acme/*", reservation.Freeze), b.newReservation("acme/environment:us-*", reservation.Freeze), b.newReservation("beta/*", reservation.Freeze)
	inUS.ExpiresAt = time.Time{}
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(eu, us), writeReservationsDecision(inEU, inUS, all, ofUS, foreign)))
	type f = store.PromiseFilter
	want := newListChecker(t, b.Store.Promises, b.Store.CountPromises)
	want(f{Scopes: store.Selection{{}}})
	want(f{Scopes: store.Selection{{"acme/environment:eu-*"}}}, all, inEU)
	want(f{Scopes: store.Selection{{us.String()}}}, ofUS, all, inUS)
	want(f{Scopes: store.Selection{{"acme/*"}, {"*-1"}}, Kind: reservation.Freeze}, ofUS, all)
	want(f{AsOf: inEU.ExpiresAt}, inUS)
	want(f{AsOf: inEU.ExpiresAt, Ended: true}, inUS, foreign, ofUS, all, inEU)
}

func testHeldAndClosedCounts(t *testing.T, b *Bench) {
	one, two := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, "over"), one), lease.Ended)
	for i, s := range []lease.Session{one, one, two} {
		b.acquireAndClaim(t, scopeNamed(t, fmt.Sprint("eu-", i)), s)
	}
	b.acquireAndClaim(t, scopeNamed(t, "us"), two)
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(scopeNamed(t, "eu-closed"), scopeNamed(t, "us-closed")), func(l store.Loaded) (c store.Changes, _ error) {
		for _, rec := range l.Scopes {
			rec.State = lease.Blocked
			c.Scopes = append(c.Scopes, rec)
		}
		return c, nil
	}))
	for _, tc := range []struct {
		of     store.Selection
		held   map[string]int
		closed int
	}{
		{nil, map[string]int{one.ID: 2, two.ID: 2}, 2},
		{store.Selection{{"acme/environment:eu-*"}}, map[string]int{one.ID: 2, two.ID: 1}, 1},
		{store.Selection{{}}, map[string]int{}, 0},
	} {
		held, err := b.Store.HeldBySession(t.Context(), tc.of)
		require.NoError(t, err)
		require.Equal(t, tc.held, held)
		closed, err := b.Store.CountClosed(t.Context(), tc.of)
		require.NoError(t, err)
		require.Equal(t, tc.closed, closed)
		require.Len(t, readAllClosedPages(t, b, tc.of), tc.closed)
	}
}

// readAllClosedPages reads the closed scopes one at a time, and checks their order.
func readAllClosedPages(t *testing.T, b *Bench, of store.Selection) (all []lease.Record) {
	for after := (scope.ID{}); ; after = all[len(all)-1].Scope.ID() {
		page, err := b.Store.ClosedAfter(t.Context(), of, after, 1)
		require.NoError(t, err)
		if len(page) == 0 {
			return all
		}
		require.Len(t, page, 1)
		require.Positive(t, page[0].Scope.ID().Compare(after))
		require.Equal(t, lease.Blocked, page[0].State)
		all = append(all, page...)
	}
}

func testQueuePositions(t *testing.T, b *Bench) {
	s, one, two := b.openSession(t, "n1", MaxTTL), scopeNamed(t, "one"), scopeNamed(t, "two")
	gone, parked, both, urgent := b.newWaiter(s, 0, one), b.newWaiter(s, 0, one).Park(one, "frozen"), b.newWaiter(s, 0, one, two), b.newWaiter(s, 9, one)
	b.writeWaiters(t, gone, parked, both, urgent)
	b.writeWaiters(t, gone.Serve(b.Start.Now))
	got, err := b.Store.Positions(t.Context(), append(waiterIDs(gone, parked, both), "unknown"))
	require.NoError(t, err)
	require.Equal(t, map[store.InQueue]int{
		{Request: parked.ID, Scope: one.ID()}: 2, {Request: both.ID, Scope: one.ID()}: 3, {Request: both.ID, Scope: two.ID()}: 1,
	}, got)
}
