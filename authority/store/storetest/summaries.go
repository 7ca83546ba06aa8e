package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

func summaryCases() []Case {
	return []Case{
		{"summaries: the last leases of each scope, the newest first", testLastLeasesNewestFirst},
		{"summaries: which leases are ended jobs and named successes", testLastJobsByKind},
		{"summaries: the last jobs of many scopes, and the lease of the ordinal", testLastJobsOfManyScopes},
		{"summaries: open effects are those of leases that still count", testOpenEffectsSkipSettledLeases},
		{"summaries: scopes are found by pattern and text, and counted", testFindScopesByPatternAndText},
		{"summaries: the scopes with an ordinal come in pages", testOrdinalsArePaged},
		{"summaries: leases that had ended by a time are left out", testAliveAfterFilter},
		{"summaries: the effects of a lease can be read when it is settled", testEffectsUnderSettledLease},
		{"summaries: a freeze keeps its exceptions", testFreezeKeepsExceptions},
	}
}

func testLastLeasesNewestFirst(t *testing.T, b *Bench) {
	busy := scopeNamed(t, "busy")
	once := scopeNamed(t, "once")
	never := scopeNamed(t, "never")
	s := b.openSession(t, "n1", MaxTTL)
	var ids []string
	for range 3 {
		l := b.acquireAndClaim(t, busy, s)
		b.endLease(t, l, s, true)
		ids = append(ids, l.ID)
	}
	held, only := b.acquireAndClaim(t, busy, s), b.acquireAndClaim(t, once, s)

	last, err := b.Store.LastLeases(t.Context(), []scope.Scope{once, never, busy}, 3)
	require.NoError(t, err)
	require.Len(t, last[busy], 3)
	require.Equal(t, []string{held.ID, ids[2], ids[1]}, []string{last[busy][0].ID, last[busy][1].ID, last[busy][2].ID})
	require.Equal(t, lease.Released, last[busy][1].EndReason)
	require.Len(t, last[once], 1)
	require.Equal(t, only.ID, last[once][0].ID)
	require.Empty(t, last[never])
}

func testOpenEffectsSkipSettledLeases(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	held := b.acquireAndClaim(t, scopeNamed(t, "held"), s)
	settled := b.acquireAndClaim(t, scopeNamed(t, "settled"), s)
	unsettled := b.acquireAndClaim(t, scopeNamed(t, "unsettled"), s)
	require.NoError(t, b.Store.Report(t.Context(), "n1", []effect.Effect{
		newEffect(held, effect.Started), newEffect(held, effect.Succeeded), newEffect(settled, effect.Started),
	}))
	b.endLease(t, settled, s, true)
	b.endLease(t, unsettled, s, false)

	open, err := b.Store.OpenEffects(t.Context())
	require.NoError(t, err)
	var got []string
	for _, e := range open {
		got = append(got, e.Effect.Scope.Name()+" "+string(e.Effect.State))
	}
	require.ElementsMatch(t, []string{"held started", "unsettled unknown"}, got)
}

func testFindScopesByPatternAndText(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	for _, name := range []string{"eu-shop", "us-shop", "eu-basket", "eu-search"} {
		b.endLease(t, b.acquireAndClaim(t, scopeNamed(t, name), s), s, true)
	}
	found, total, err := b.Store.FindScopes(t.Context(), store.Selection{{"acme/environment:eu-*"}}, "", 2)
	require.NoError(t, err)
	require.Equal(t, 3, total)
	require.Len(t, found, 2)
	require.Equal(t, []string{"eu-basket", "eu-search"}, []string{found[0].Scope.Name(), found[1].Scope.Name()})

	_, total, err = b.Store.FindScopes(t.Context(), nil, "SHOP", 10)
	require.NoError(t, err)
	require.Equal(t, 2, total)
}

func testOrdinalsArePaged(t *testing.T, b *Bench) {
	for name, ordinal := range map[string]uint64{"eu-1": 7, "eu-2": 1<<63 + 9, "eu-3": 0, "us-1": 5} {
		sc := scopeNamed(t, name)
		require.NoError(t, b.Store.Transact(t.Context(), batchOn(sc), func(l store.Loaded) (store.Changes, error) {
			rec := l.Scopes[sc.ID()]
			rec.Ordinal = ordinal
			return store.Changes{Scopes: []lease.Record{rec}}, nil
		}))
	}
	got, after := map[string]uint64{}, scope.ID{}
	for _, rows := range []int{1, 1, 0} {
		page, err := b.Store.Ordinals(t.Context(), store.Selection{{"acme/environment:eu-*"}}, after, 1)
		require.NoError(t, err)
		require.Len(t, page, rows)
		for _, r := range page {
			got[r.Scope.Name()], after = r.Ordinal, r.Scope.ID()
		}
	}
	require.Equal(t, map[string]uint64{"eu-1": 7, "eu-2": 1<<63 + 9}, got)
}

func testAliveAfterFilter(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	over, held := b.acquireAndClaim(t, scopeNamed(t, "over"), s), b.acquireAndClaim(t, scopeNamed(t, "held"), s)
	b.endLease(t, over, s, true)
	read := func(after time.Time) []lease.Lease {
		found, err := b.Store.Leases(t.Context(), store.LeaseFilter{Ended: true, AliveAfter: after})
		require.NoError(t, err)
		return found
	}
	ended := read(time.Time{})[1].EndedAt
	require.Len(t, read(ended.Add(-time.Microsecond)), 2)
	require.Len(t, read(ended), 1)
	require.Equal(t, held.ID, read(ended.Add(time.Hour))[0].ID)
}

func testEffectsUnderSettledLease(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	l, other := b.acquireAndClaim(t, scopeNamed(t, "settled"), s), b.acquireAndClaim(t, scopeNamed(t, "other"), s)
	effects := []effect.Effect{newEffect(l, effect.Started), newEffect(l, effect.Failed), newEffect(l, effect.Succeeded), newEffect(other, effect.Started)}
	for i := range effects {
		effects[i].ID = b.nextID("E")
	}
	require.NoError(t, b.Store.Report(t.Context(), "n1", effects))
	b.endLease(t, l, s, true)
	got, err := b.Store.EffectsUnder(t.Context(), l, 2)
	require.NoError(t, err)
	require.Len(t, got, 2)
	require.Equal(t, []string{effects[0].ID, effects[2].ID}, []string{got[0].Effect.ID, got[1].Effect.ID})
}

func testFreezeKeepsExceptions(t *testing.T, b *Bench) {
	frozen, spared := scopeNamed(t, "us-1"), scopeNamed(t, "eu-1")
	freeze := reservation.Reservation{
		ID:       b.nextID("R"),
		Kind:     reservation.Freeze,
		On:       "acme/*",
		Except:   "acme/device:* acme/environment:eu-*",
		State:    reservation.Active,
		StartsAt: b.Start.Now,
	}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Reservations: []reservation.Reservation{freeze}}, nil
	}))
	got := b.loadBatch(t, store.Batch{Scopes: []scope.Scope{frozen, spared}}).Reservations
	require.Equal(t, map[scope.ID][]reservation.Reservation{frozen.ID(): {freeze}}, got)
}
