package storetest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func sessionCases() []Case {
	return []Case{
		{"session/every field comes back", testSessionRoundTrip},
		{"session/found by its node until it has ended", testOpenSessionIsFoundByNode},
		{"session/a second transaction waits and sees the first version", testWaitingTransactionSeesNewSetVersion},
		{"session/a heartbeat that was acknowledged is seen by a waiting takeover (FC93)", testWaitingTakeoverSeesHeartbeat},
		{"session/one node registers twice at once: one session", testConcurrentRegisterOpensOneSession},
		{"session/replaced within one transaction", testSessionReplacedInOneTransaction},
		{"session/nodes of one name and of other tenants have one each", testSameNodeNameHasSessionPerTenant},
		{"session/FC100 who acts on an expiry ends it; the late heartbeat revives nothing", testLateHeartbeatRevivesNoLease},
	}
}

func putSession(t testing.TB, b *Bench, s lease.Session) {
	t.Helper()
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Sessions: []string{s.ID}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Sessions: []lease.Session{s}}, nil
	}))
}

func loadSession(t testing.TB, s store.Store, id string) lease.Session {
	t.Helper()
	var out lease.Session
	require.NoError(t, s.Transact(t.Context(), store.Batch{Sessions: []string{id}}, func(l store.Loaded) (store.Changes, error) {
		out = l.Sessions[id]
		return store.Changes{}, nil
	}))
	return out
}

func testSessionRoundTrip(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", 12345*time.Millisecond)
	s.Tenants = []string{"acme"}
	s.Nonce, s.SetVersion, s.Applied = "other", 1<<40, lease.SetVersion{Generation: 1 << 22, Version: 1 << 41}
	s.ExpiresAt = s.ExpiresAt.Add(time.Minute)
	putSession(t, b, s)
	require.Equal(t, s, loadSession(t, b.DB.Open(t), s.ID))
	s.End, s.EndedAt = lease.SessionClosed, s.Registered.Add(time.Second)
	putSession(t, b, s)
	require.Equal(t, s, loadSession(t, b.Store, s.ID))
}

func loadSessionsOfNode(t testing.TB, b *Bench, node string) map[string]lease.Session {
	t.Helper()
	var out map[string]lease.Session
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Nodes: []string{node}}, func(l store.Loaded) (store.Changes, error) {
		out = l.Sessions
		return store.Changes{}, nil
	}))
	return out
}

func testOpenSessionIsFoundByNode(t *testing.T, b *Bench) {
	require.Empty(t, loadSessionsOfNode(t, b, "n1"))
	s := b.openSession(t, "n1", MaxTTL)
	b.openSession(t, "n2", MaxTTL)
	require.Equal(t, map[string]lease.Session{s.ID: s}, loadSessionsOfNode(t, b, "n1"))
	s.End, s.EndedAt = lease.SessionReplaced, s.Registered
	putSession(t, b, s)
	require.Empty(t, loadSessionsOfNode(t, b, "n1"))
}

func testWaitingTransactionSeesNewSetVersion(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	batch := store.Batch{Sessions: []string{s.ID}}
	bump := func(l store.Loaded) (store.Changes, error) {
		was := l.Sessions[s.ID]
		was.SetVersion++
		return store.Changes{Sessions: []lease.Session{was}}, nil
	}
	var seen uint64
	b.runContendingTransactions(t, batch, batch, bump, func(l store.Loaded) (store.Changes, error) {
		seen = l.Sessions[s.ID].SetVersion
		return bump(l)
	})
	require.Equal(t, s.SetVersion+1, seen)
	require.Equal(t, s.SetVersion+2, loadSession(t, b.Store, s.ID).SetVersion)
}

// The takeover waits behind a transaction, and a heartbeat is acknowledged meanwhile. The takeover
// must load the renewed row.
func testWaitingTakeoverSeesHeartbeat(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "alive")
	s := b.openSession(t, "n1", MaxTTL)
	b.acquireAndClaim(t, sc, s)
	renewed := s
	renewed.ExpiresAt = s.ExpiresAt.Add(30 * time.Second)
	renewed.SetVersion = loadSession(t, b.Store, s.ID).SetVersion
	var seen time.Time
	b.runContendingTransactions(t, store.Batch{Sessions: []string{s.ID}}, store.Batch{Scopes: []scope.Scope{sc}},
		func(store.Loaded) (store.Changes, error) {
			return store.Changes{Sessions: []lease.Session{renewed}}, nil
		},
		func(l store.Loaded) (store.Changes, error) {
			seen = l.Sessions[s.ID].ExpiresAt
			return store.Changes{}, nil
		})
	require.Equal(t, renewed.ExpiresAt, seen)
}

func testConcurrentRegisterOpensOneSession(t *testing.T, b *Bench) {
	stores := []store.Store{b.Store, b.DB.Open(t)}
	answers := make([]lease.Answer, 6)
	var wg sync.WaitGroup
	for i := range answers {
		id := b.nextID("S")
		wg.Go(func() {
			err := stores[i%2].Transact(context.Background(), store.Batch{Nodes: []string{"n1"}}, func(l store.Loaded) (store.Changes, error) {
				var open *lease.Session
				for _, s := range l.Sessions {
					open = &s
				}
				ch, a := lease.Register(leaseFacts(l), open, lease.RegisterRequest{Session: id, Node: "n1", Nonce: id, BootID: "b", TTL: MaxTTL, Tenants: []string{"acme"}})
				answers[i] = a
				return toStoreChanges(ch), nil
			})
			if err != nil {
				t.Errorf("register: %v", err)
			}
		})
	}
	wg.Wait()
	registered := 0
	for _, a := range answers {
		if a.Code == lease.Registered {
			registered++
		}
	}
	require.Equal(t, 1, registered)
	require.Len(t, loadSessionsOfNode(t, b, "n1"), 1)
}

func testSameNodeNameHasSessionPerTenant(t *testing.T, b *Bench) {
	for _, tenant := range []string{"acme", "beta"} {
		s := lease.Session{ID: b.nextID("S"), Node: "n1", Tenants: []string{tenant}, Nonce: "n", TTL: MaxTTL, Registered: b.Start.Now, ExpiresAt: b.Start.Now.Add(MaxTTL), SetVersion: 1}
		putSession(t, b, s)
	}
	require.Len(t, loadSessionsOfNode(t, b, "n1"), 2)
}

func testSessionReplacedInOneTransaction(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	fresh := s
	fresh.ID, fresh.Nonce = "S-fresh", "fresh"
	s.End, s.EndedAt = lease.SessionReplaced, s.Registered
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Nodes: []string{"n1"}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Sessions: []lease.Session{fresh, s}}, nil // in the order that would violate a unique index
	}))
	require.Equal(t, map[string]lease.Session{fresh.ID: fresh}, loadSessionsOfNode(t, b, "n1"))
	for at, want := range map[time.Time]int{s.EndedAt: 2, s.EndedAt.Add(time.Second): 1} {
		since, err := b.Store.SessionsSince(t.Context(), at)
		require.NoError(t, err)
		require.Len(t, since, want)
	}
}

func testLateHeartbeatRevivesNoLease(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "expired")
	dead, next := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	l := b.acquireAndClaim(t, sc, dead)
	silent := loadSession(t, b.Store, dead.ID)
	silent.ExpiresAt = silent.Registered.Add(-time.Hour)
	putSession(t, b, silent)
	a, err := b.acquireLease(t.Context(), b.Store, sc, next)
	require.NoError(t, err)
	require.Equal(t, lease.Acquired, a.Code)
	beats, err := b.Store.Heartbeat(t.Context(), []lease.Beat{{Session: dead.ID, Nonce: dead.Nonce}}, true)
	require.NoError(t, err)
	require.Equal(t, lease.Renewed, beats.Pulses[0].Answer.Code, "the session itself is revived")
	set, err := b.Store.Set(t.Context(), dead.ID, []string{l.ID})
	require.NoError(t, err)
	require.Empty(t, set.Leases)
	require.Len(t, set.Ended, 1)
	require.Equal(t, lease.Expired, set.Ended[0].Lease.EndReason)
	require.Equal(t, a.Lease.ID, set.Ended[0].Successor.ID)
	require.True(t, lease.SetVersion{Generation: set.Version.Generation, Version: silent.SetVersion}.Before(set.Version), "the set is newer")
}
