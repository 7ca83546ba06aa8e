package storetest

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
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
	s.Nonce = "other"
	s.SetVersion = 1 << 40
	s.Applied = lease.SetVersion{Generation: 1 << 22, Version: 1 << 41}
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

func setCases() []Case {
	return []Case{
		{"set/leases and version are of one snapshot", testSetHasLeasesAndVersion},
		{"set/an unknown session has none", testSetOfUnknownSessionIsEmpty},
		{"set/tombstones are told to their own session only", testSetHasOnlyOwnTombstones},
	}
}

func testSetHasLeasesAndVersion(t *testing.T, b *Bench) {
	s, other := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	one, two := b.acquireAndClaim(t, scopeNamed(t, "one"), s), b.acquireAndClaim(t, scopeNamed(t, "two"), s)
	b.acquireAndClaim(t, scopeNamed(t, "three"), other)
	set, err := b.Store.Set(t.Context(), s.ID, nil)
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{one, two}, set.Leases)
	require.Equal(t, lease.SetVersion{Generation: b.Start.Generation, Version: s.SetVersion + 2}, set.Version)
	require.Equal(t, s.ID, set.Session.ID)
	require.Equal(t, b.Start.Identity, set.Identity)
	require.False(t, set.Now.IsZero())
}

func testSetOfUnknownSessionIsEmpty(t *testing.T, b *Bench) {
	set, err := b.Store.Set(t.Context(), "nobody", []string{"L"})
	require.NoError(t, err)
	require.Empty(t, set.Session.ID)
	require.Empty(t, set.Leases)
}

func testSetHasOnlyOwnTombstones(t *testing.T, b *Bench) {
	s, other := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	sc := scopeNamed(t, "given-up")
	l := b.acquireAndClaim(t, sc, s)
	l.State = lease.Ended
	l.EndReason = lease.ForceReleased
	l.EndedBy = "ann"
	l.EndDetail = "stuck"
	l.EndedAt = l.AcquiredAt
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: []lease.Lease{l}}, nil
	}))
	next := b.acquireAndClaim(t, sc, other)
	set, err := b.Store.Set(t.Context(), s.ID, []string{l.ID, "unknown"})
	require.NoError(t, err)
	require.Equal(t, []store.EndedLease{{Lease: l, Successor: &next}}, set.Ended)
	set, err = b.Store.Set(t.Context(), other.ID, []string{l.ID})
	require.NoError(t, err)
	require.Empty(t, set.Ended, "somebody else's lease")
}

func heartbeatCases() []Case {
	return []Case{
		{"heartbeat/FC02 renews exactly the process that it names, and creates nothing", testHeartbeatRenewsOnlyNamedSession},
		{"heartbeat/FC03 repeated ten times it changes no epoch and no version", testHeartbeatIsIdempotent},
		{"heartbeat/does what the pure rule does, in random cases", testHeartbeatMatchesPureRule},
		{"heartbeat/FC106 a locked row is skipped, or waited for", testHeartbeatSkipsLockedRow},
		{"heartbeat/a thousand at once", testLargeHeartbeatBatch},
	}
}

func testHeartbeatRenewsOnlyNamedSession(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	ended := b.openSession(t, "n2", MaxTTL)
	ended.End, ended.EndedAt = lease.SessionClosed, ended.Registered
	putSession(t, b, ended)
	beats, err := b.Store.Heartbeat(t.Context(), []lease.Beat{
		{Session: s.ID, Nonce: s.Nonce}, {Session: s.ID + "x", Nonce: s.Nonce}, {Session: ended.ID, Nonce: ended.Nonce},
	}, true)
	require.NoError(t, err)
	require.Equal(t, lease.Renewed, beats.Pulses[0].Answer.Code)
	require.Equal(t, MaxTTL, beats.Pulses[0].Answer.Remaining)
	require.Equal(t, lease.SessionUnknown, beats.Pulses[1].Answer.Reason)
	require.Equal(t, lease.SessionEnded, beats.Pulses[2].Answer.Reason)
	beats, err = b.Store.Heartbeat(t.Context(), []lease.Beat{{Session: s.ID, Nonce: "stale"}}, true)
	require.NoError(t, err)
	require.Equal(t, lease.WrongNonce, beats.Pulses[0].Answer.Reason)
	sessions, err := b.Store.Sessions(t.Context())
	require.NoError(t, err)
	require.Len(t, sessions, 1)
	require.WithinDuration(t, beats.Now.Add(MaxTTL), sessions[0].ExpiresAt, 5*time.Second)
	require.Equal(t, b.Start.Identity, beats.Identity)
}

func testHeartbeatIsIdempotent(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	sc := scopeNamed(t, "renewed")
	l := b.acquireAndClaim(t, sc, s)
	before := loadSession(t, b.Store, s.ID)
	for range 10 { // ten responses in a row are lost
		_, err := b.Store.Heartbeat(t.Context(), []lease.Beat{{Session: s.ID, Nonce: s.Nonce}}, false)
		require.NoError(t, err)
	}
	after := loadSession(t, b.Store, s.ID)
	after.ExpiresAt = before.ExpiresAt
	require.Equal(t, before, after)
	v, err := b.Store.Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Equal(t, l.Epoch, v.Record.Epoch)
	require.Equal(t, []lease.Lease{l}, v.Leases)
}

// testHeartbeatMatchesPureRule compares the statement of the store with lease.Heartbeat.
func testHeartbeatMatchesPureRule(t *testing.T, b *Bench) {
	rng := rand.New(rand.NewPCG(1, 2))
	near := func(g epoch.Generation, v uint64) lease.SetVersion {
		return lease.SetVersion{Generation: g + epoch.Generation(rng.IntN(3)) - 1, Version: v + uint64(rng.IntN(5)) - 2}
	}
	s := b.openSession(t, "n1", MaxTTL)
	for range 60 {
		s = loadSession(t, b.Store, s.ID)
		s.SetVersion, s.Applied = uint64(10+rng.IntN(5)), near(b.Start.Generation, 12)
		s.Nonce = []string{"a", "b"}[rng.IntN(2)]
		putSession(t, b, s)
		beat := lease.Beat{Session: s.ID, Nonce: []string{"a", "b"}[rng.IntN(2)], Applied: near(b.Start.Generation, 12)}
		got, err := b.Store.Heartbeat(t.Context(), []lease.Beat{beat}, true)
		require.NoError(t, err)
		want, answer := lease.Heartbeat(lease.Facts{Now: got.Now, Generation: b.Start.Generation}, s, beat)
		require.Equal(t, answer, got.Pulses[0].Answer, "%+v against %+v", beat, s)
		is := loadSession(t, b.Store, s.ID)
		require.Equal(t, want.Applied, is.Applied, "%+v against %+v", beat, s)
		require.WithinDuration(t, want.ExpiresAt, is.ExpiresAt, 5*time.Second)
	}
}

// testHeartbeatSkipsLockedRow holds one row in a transaction and renews it with another.
func testHeartbeatSkipsLockedRow(t *testing.T, b *Bench) {
	held, free := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	other := b.DB.Open(t)
	inside := make(chan struct{})
	release := make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		entered := false
		ended <- b.Store.Transact(context.Background(), store.Batch{Sessions: []string{held.ID}}, func(store.Loaded) (store.Changes, error) {
			if !entered {
				entered = true
				close(inside)
				<-release
			}
			return store.Changes{}, nil
		})
	}()
	<-inside
	beats := []lease.Beat{{Session: held.ID, Nonce: held.Nonce}, {Session: free.ID, Nonce: free.Nonce}}
	type answer struct {
		beats store.Beats
		err   error
	}
	answers := make(chan answer, 1)
	waiting := b.DB.Waiting(t)
	go func() {
		got, err := other.Heartbeat(context.Background(), beats, false)
		answers <- answer{got, err}
	}()
	// Either the other row is renewed while the first is locked, or, on a store
	// with one writer, the heartbeat waits as a whole and loses nothing.
	var got answer
	pollUntil(t, "the heartbeat is answered, or waits for the one writer", func() bool {
		select {
		case got = <-answers:
			return true
		default:
			return b.DB.Waiting(t) > waiting
		}
	})
	close(release)
	require.NoError(t, <-ended)
	if got.beats.Pulses == nil {
		got = <-answers
		require.False(t, got.beats.Pulses[0].Skipped)
	} else {
		require.True(t, got.beats.Pulses[0].Skipped)
	}
	require.NoError(t, got.err)
	require.Equal(t, lease.Renewed, got.beats.Pulses[1].Answer.Code)
	again, err := other.Heartbeat(t.Context(), beats[:1], true)
	require.NoError(t, err)
	require.Equal(t, lease.Renewed, again.Pulses[0].Answer.Code)
}

func testLargeHeartbeatBatch(t *testing.T, b *Bench) {
	var beats []lease.Beat
	for range 1000 {
		s := b.openSession(t, b.nextID("n"), MaxTTL)
		beats = append(beats, lease.Beat{Session: s.ID, Nonce: s.Nonce})
	}
	got, err := b.Store.Heartbeat(t.Context(), beats, false)
	require.NoError(t, err)
	for i, p := range got.Pulses {
		require.Equal(t, lease.Renewed, p.Answer.Code, "beat %d", i)
	}
}
