package storetest

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func sweepCases() []Case {
	return []Case{
		{"due/lists what Settle has something to do for, and only that", testDueListsOnlyExpiredWork},
		{"due/FC09 ten thousand leases of a dead node are due by one row", testAllLeasesOfDeadNodeAreDue},
		{"prune/keeps what is young and what is live", testPruneKeepsYoungAndLiveRecords},
	}
}

func listDueScopes(t testing.TB, b *Bench) []scope.Scope {
	t.Helper()
	out, err := b.Store.Due(t.Context(), time.Second, 20_000)
	require.NoError(t, err)
	return out
}

func testDueListsOnlyExpiredWork(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	live := b.acquireAndClaim(t, scopeNamed(t, "live"), s)
	unclaimed, err := b.acquireLease(t.Context(), b.Store, scopeNamed(t, "unclaimed"), s)
	require.NoError(t, err)
	drained, limited := b.acquireAndClaim(t, scopeNamed(t, "drained"), s), b.acquireAndClaim(t, scopeNamed(t, "limited"), s)
	require.Empty(t, listDueScopes(t, b))

	past := live.AcquiredAt.Add(-time.Hour)
	late := *unclaimed.Lease
	late.ClaimBy = past
	drained.State, drained.DrainUntil, drained.DrainVersion = lease.Draining, past, lease.SetVersion{Generation: 1 << 22}
	limited.MaxUntil = past
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{late.Scope, drained.Scope, limited.Scope}},
		func(store.Loaded) (store.Changes, error) {
			return store.Changes{Leases: []lease.Lease{drained, limited}}, nil
		}))
	require.ElementsMatch(t, []scope.Scope{drained.Scope, limited.Scope}, listDueScopes(t, b))

	silent := loadSession(t, b.Store, s.ID)
	silent.ExpiresAt = past
	putSession(t, b, silent)
	require.ElementsMatch(t, []scope.Scope{live.Scope, late.Scope, drained.Scope, limited.Scope}, listDueScopes(t, b))

	silent.ExpiresAt, silent.Grace = past.Add(30*time.Minute), lease.MaxGrace
	putSession(t, b, silent)
	if loadSession(t, b.Store, s.ID).Grace != 0 { // a store may lack the column: no lease stays then
		require.NotContains(t, listDueScopes(t, b), live.Scope, "it stays for the grace of its session")
	}
}

// One session row makes all of them due and grantable. Nothing is written for a lease before its
// scope is requested.
func testAllLeasesOfDeadNodeAreDue(t *testing.T, b *Bench) {
	leases := 1_000
	if os.Getenv("LONG") != "" {
		leases = 10_000
	}
	dead, next := b.openSession(t, "dead", MaxTTL), b.openSession(t, "next", MaxTTL)
	var scopes []scope.Scope
	for range leases {
		scopes = append(scopes, scopeNamed(t, b.nextID("of-dead-")))
	}
	const together = 100 // with more, a slow machine would exceed the idle timeout of a transaction
	for at := 0; at < leases; at += together {
		_, err := b.Store.Heartbeat(t.Context(), []lease.Beat{{Session: dead.ID, Nonce: dead.Nonce}, {Session: next.ID, Nonce: next.Nonce}}, true)
		require.NoError(t, err) // both live on, however long the grants take
		b.grantMany(t, scopes[at:at+together], dead)
	}
	silent := loadSession(t, b.Store, dead.ID)
	silent.ExpiresAt = silent.Registered.Add(-time.Hour)
	putSession(t, b, silent)
	require.Len(t, listDueScopes(t, b), leases)
	a, err := b.acquireLease(t.Context(), b.Store, scopes[leases-1], next)
	require.NoError(t, err)
	require.Equal(t, lease.Acquired, a.Code)
	all, err := b.Store.Leases(t.Context(), store.LeaseFilter{Node: "dead"})
	require.NoError(t, err)
	require.Len(t, all, leases-1, "the others were not touched")
}

// grantMany grants scopes to one session in one transaction.
func (b *Bench) grantMany(t testing.TB, scopes []scope.Scope, s lease.Session) {
	t.Helper()
	err := b.Store.Transact(t.Context(), store.Batch{Scopes: scopes, Sessions: []string{s.ID}}, func(l store.Loaded) (store.Changes, error) {
		var c store.Changes
		session := l.Sessions[s.ID]
		for _, sc := range scopes {
			kase := leaseCaseOf(l, sc)
			kase.Sessions = map[string]lease.Session{s.ID: session}
			ch, a := lease.Acquire(leaseFacts(l), exclusivePolicy(), kase, lease.AcquireRequest{Session: s.ID, Nonce: s.Nonce, LeaseID: b.nextID("L"), Holder: lease.Holder{Kind: lease.HolderRun, ID: "r"}, Purpose: lease.Work})
			require.Equal(t, lease.Acquired, a.Code)
			granted := ch.Leases[0]
			granted.State = lease.Live
			session = ch.Sessions[0]
			c.Scopes, c.Leases = append(c.Scopes, *ch.Scope), append(c.Leases, granted)
		}
		c.Sessions = []lease.Session{session}
		return c, nil
	})
	require.NoError(t, err)
}

func testPruneKeepsYoungAndLiveRecords(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	sc := scopeNamed(t, "pruned")
	old := b.acquireAndClaim(t, sc, s)
	old.State, old.EndReason, old.EndedAt = lease.Ended, lease.Released, old.AcquiredAt.Add(-2*time.Hour)
	line := lease.Audit{At: old.EndedAt, Actor: "ann", Action: "force-release", Scope: sc.String(), Epoch: old.Epoch, Reason: "stuck"}
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{old}, Audit: []lease.Audit{line}}, nil
	}))
	live := b.acquireAndClaim(t, sc, s)
	c := b.newCommand()
	runCommandOrReplay(t, b.Store, c, "kept")
	keep := store.Retention{Commands: time.Hour, Ended: time.Hour, Audit: time.Hour}
	ahead := keep
	ahead.Now = old.EndedAt.Add(time.Minute) // the store's clock is not trusted
	require.NoError(t, b.Store.Prune(t.Context(), ahead, 100))
	all, err := b.Store.Leases(t.Context(), store.LeaseFilter{Scope: sc, Ended: true})
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.NoError(t, b.Store.Prune(t.Context(), keep, 100))
	all, err = b.Store.Leases(t.Context(), store.LeaseFilter{Scope: sc, Ended: true})
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{live}, all)
	lines, err := b.Store.Audit(t.Context(), sc.String(), 10)
	require.NoError(t, err)
	for _, l := range lines {
		require.NotEqual(t, "force-release", l.Action)
	}
	require.NotNil(t, runCommandOrReplay(t, b.Store, c, "again"), "a young result is kept")
	v, err := b.Store.Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Equal(t, live.Epoch, v.Record.Epoch, "a scope's epoch is never forgotten")
}
