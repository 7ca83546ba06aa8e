package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

func summaryCases() []Case {
	return []Case{
		{"summaries: the last leases of each scope, the newest first", lastLeasesRead},
		{"summaries: open effects are those of leases that still count", openEffectsRead},
		{"summaries: scopes are found by pattern and text, and counted", scopesFound},
		{"summaries: the scopes with an ordinal come in pages", ordinalsRead},
		{"summaries: leases that had ended by a time are left out", aliveAfterRead},
		{"summaries: the effects of a lease can be read when it is settled", effectsUnderRead},
		{"summaries: a freeze keeps its exceptions", exceptionsKept},
	}
}

func lastLeasesRead(t *testing.T, b *Bench) {
	busy, once, never := named(t, "busy"), named(t, "once"), named(t, "never")
	s := b.open(t, "n1", MaxTTL)
	var ids []string
	for range 3 {
		l := b.hold(t, busy, s)
		b.end(t, l, s, true)
		ids = append(ids, l.ID)
	}
	held, only := b.hold(t, busy, s), b.hold(t, once, s)

	last, err := b.Store.LastLeases(t.Context(), []scope.Scope{once, never, busy}, 3)
	require.NoError(t, err)
	require.Len(t, last[busy], 3)
	require.Equal(t, []string{held.ID, ids[2], ids[1]}, []string{last[busy][0].ID, last[busy][1].ID, last[busy][2].ID})
	require.Equal(t, lease.Released, last[busy][1].EndReason)
	require.Len(t, last[once], 1)
	require.Equal(t, only.ID, last[once][0].ID)
	require.Empty(t, last[never])
}

func openEffectsRead(t *testing.T, b *Bench) {
	s := b.open(t, "n1", MaxTTL)
	held, settled, unsettled := b.hold(t, named(t, "held"), s), b.hold(t, named(t, "settled"), s), b.hold(t, named(t, "unsettled"), s)
	require.NoError(t, b.Store.Report(t.Context(), "n1", []effect.Effect{
		reported(held, effect.Started), reported(held, effect.Succeeded), reported(settled, effect.Started),
	}))
	b.end(t, settled, s, true)
	b.end(t, unsettled, s, false)

	open, err := b.Store.OpenEffects(t.Context())
	require.NoError(t, err)
	var got []string
	for _, e := range open {
		got = append(got, e.Effect.Scope.Name()+" "+string(e.Effect.State))
	}
	require.ElementsMatch(t, []string{"held started", "unsettled unknown"}, got)
}

func scopesFound(t *testing.T, b *Bench) {
	s := b.open(t, "n1", MaxTTL)
	for _, name := range []string{"eu-shop", "us-shop", "eu-basket", "eu-search"} {
		b.end(t, b.hold(t, named(t, name), s), s, true)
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

func ordinalsRead(t *testing.T, b *Bench) {
	for name, ordinal := range map[string]uint64{"eu-1": 7, "eu-2": 1<<63 + 9, "eu-3": 0, "us-1": 5} {
		sc := named(t, name)
		require.NoError(t, b.Store.Transact(t.Context(), on(sc), func(l store.Loaded) (store.Changes, error) {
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

func aliveAfterRead(t *testing.T, b *Bench) {
	s := b.open(t, "n1", MaxTTL)
	over, held := b.hold(t, named(t, "over"), s), b.hold(t, named(t, "held"), s)
	b.end(t, over, s, true)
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

func effectsUnderRead(t *testing.T, b *Bench) {
	s := b.open(t, "n1", MaxTTL)
	l, other := b.hold(t, named(t, "settled"), s), b.hold(t, named(t, "other"), s)
	effects := []effect.Effect{reported(l, effect.Started), reported(l, effect.Failed), reported(l, effect.Succeeded), reported(other, effect.Started)}
	for i := range effects {
		effects[i].ID = b.id("E")
	}
	require.NoError(t, b.Store.Report(t.Context(), "n1", effects))
	b.end(t, l, s, true)
	got, err := b.Store.EffectsUnder(t.Context(), l, 2)
	require.NoError(t, err)
	require.Len(t, got, 2)
	require.Equal(t, []string{effects[0].ID, effects[2].ID}, []string{got[0].Effect.ID, got[1].Effect.ID})
}

func exceptionsKept(t *testing.T, b *Bench) {
	frozen, spared := named(t, "us-1"), named(t, "eu-1")
	freeze := reservation.Reservation{
		ID: b.id("R"), Kind: reservation.Freeze, On: "acme/*", Except: "acme/device:* acme/environment:eu-*", State: reservation.Active, StartsAt: b.Start.Now,
	}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Promises: []reservation.Reservation{freeze}}, nil
	}))
	got := b.loaded(t, store.Batch{Scopes: []scope.Scope{frozen, spared}}).Promises
	require.Equal(t, map[scope.ID][]reservation.Reservation{frozen.ID(): {freeze}}, got)
}
