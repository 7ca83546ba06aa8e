package storetest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func siteCases() []Case {
	return []Case{
		{"sites/a state is stored whole, and everything reads its version", testSitesRoundTrip},
		{"sites/a change of an older version or generation is refused", testOutdatedSiteChangeIsRejected},
		{"sites/FC94 a change waits for a granting transaction", testSiteChangeWaitsForGrant},
		{"sites/S4 a replica without a row cannot attend", testAttendNeedsReplicaRow},
		{"sites/the last time that a site was heard", testHeardFromStoresLatestTime},
	}
}

func (b *Bench) newSiteChange(t *testing.T) store.SiteChange {
	read, err := b.Store.ReadSites(t.Context())
	require.NoError(t, err)
	return store.SiteChange{Read: read.Standing, Version: b.nextID("V"), State: domain.State{
		Site: "east", Serial: read.State.Serial + 1, CutAt: read.CutAt,
		Peers: []domain.Peer{{Name: "west", Credentials: domain.Credentials{Keys: []string{"key"}}, Silence: time.Minute}},
		Rows:  []domain.Row{{Claim: domain.Claim{Pattern: domain.Rest, Site: "east", Generation: 7, Last: domain.Move{Why: `"größer"`}}, Restored: "west"}},
	}}
}

func testSitesRoundTrip(t *testing.T, b *Bench) {
	c := b.newSiteChange(t)
	require.Empty(t, c.Read.Domains)
	require.Equal(t, b.Start.Identity, c.Read.Identity)
	c.Audit = []lease.Audit{{At: b.Start.Now, Actor: "authority", Action: "domain-made", Scope: "acme/*"}}
	require.NoError(t, b.Store.SaveSites(t.Context(), c))
	read, err := b.Store.ReadSites(t.Context())
	require.NoError(t, err)
	require.Equal(t, c.State, read.State)
	renewed, err := b.Store.Renew(t.Context(), store.Incarnation{ID: "I1"})
	require.NoError(t, err)
	registered, err := b.Store.Enlist(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
	require.NoError(t, err)
	attended, err := b.Store.Attend(t.Context(), "I1", domain.Mark{})
	require.NoError(t, err)
	versions := []string{read.Domains, renewed.Domains, registered.Domains, attended.Domains}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{}, func(l store.Loaded) (store.Changes, error) {
		versions = append(versions, l.Domains)
		return store.Changes{}, nil
	}))
	require.Equal(t, []string{c.Version, c.Version, c.Version, c.Version, c.Version}, versions)
	lines, err := b.Store.Audit(t.Context(), "acme/*", 10)
	require.NoError(t, err)
	require.Len(t, lines, 1)
}

func testOutdatedSiteChangeIsRejected(t *testing.T, b *Bench) {
	first, second := b.newSiteChange(t), b.newSiteChange(t)
	require.NoError(t, b.Store.SaveSites(t.Context(), first))
	require.ErrorIs(t, b.Store.SaveSites(t.Context(), second), store.ErrConflict)
	third := b.newSiteChange(t)
	cut, err := b.Store.Enlist(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute, Recover: "test"})
	require.NoError(t, err)
	require.ErrorIs(t, b.Store.SaveSites(t.Context(), third), store.ErrConflict)
	read, err := b.Store.ReadSites(t.Context())
	require.NoError(t, err)
	require.Equal(t, first.Version, read.Domains)
	require.True(t, read.Pausing)
	require.WithinDuration(t, cut.Now, read.CutAt, time.Millisecond)
}

func testSiteChangeWaitsForGrant(t *testing.T, b *Bench) {
	c, other, before := b.newSiteChange(t), b.DB.Open(t), b.DB.Waiting(t)
	var saved atomic.Bool
	errs := make(chan error, 1)
	batch := store.Batch{Scopes: []scope.Scope{scopeNamed(t, "granting")}}
	require.NoError(t, b.Store.Transact(t.Context(), batch, func(store.Loaded) (store.Changes, error) {
		go func() {
			err := other.SaveSites(context.Background(), c)
			saved.Store(true)
			errs <- err
		}()
		pollUntil(t, "the change waits", func() bool { return saved.Load() || b.DB.Waiting(t) > before })
		require.False(t, saved.Load(), "the domains changed under a transaction that decides on them")
		return store.Changes{}, nil
	}))
	require.NoError(t, <-errs)
}

func testAttendNeedsReplicaRow(t *testing.T, b *Bench) {
	a, err := b.Store.Attend(t.Context(), "I1", domain.Mark{In: true, Renewals: 1})
	require.NoError(t, err)
	require.Equal(t, store.Attendance{Generation: b.Start.Generation}, a)
	_, err = b.Store.Attend(t.Context(), "unknown", domain.Mark{})
	require.ErrorIs(t, err, store.ErrBehind)
}

func testHeardFromStoresLatestTime(t *testing.T, b *Bench) {
	for _, site := range []string{"west", "north", "west"} {
		require.NoError(t, b.Store.HeardFrom(t.Context(), site))
	}
	read, err := b.Store.ReadSites(t.Context())
	require.NoError(t, err)
	require.Len(t, read.Heard, 2)
	require.WithinRange(t, read.Heard["west"], read.Heard["north"], read.Now)
}
