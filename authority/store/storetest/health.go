package storetest

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func healthCases() []Case {
	return []Case{
		{"health/a survey has what has not ended, with the scopes and sessions that it names", testSurveyReadsLiveRecords},
		{"health/epochs are read page by page, beside those of ended leases", testEpochsArePaged},
		{"health/a live replica is listed with its latest note", testReplicaListedWithLatestNote},
		{"health/the database describes itself, and a probe of the keys changes nothing", testDatabaseInfoAndKeyProbe},
	}
}

// writeChanges writes rows as they are, whatever the rules would say.
func (b *Bench) writeChanges(t *testing.T, batch store.Batch, ch store.Changes) {
	t.Helper()
	require.NoError(t, b.Store.Transact(t.Context(), batch, func(store.Loaded) (store.Changes, error) { return ch, nil }))
}

func (b *Bench) asExpired(l lease.Lease, unsettled bool) lease.Lease {
	l.State = lease.Ended
	l.EndReason = lease.Expired
	l.EndedAt = b.Start.Now
	l.Unsettled = unsettled
	return l
}

func testSurveyReadsLiveRecords(t *testing.T, b *Bench) {
	open := b.openSession(t, "n1", MaxTTL)
	closed := b.openSession(t, "n2", MaxTTL)
	idle := b.openSession(t, "n3", MaxTTL)
	held := b.acquireAndClaim(t, scopeNamed(t, "held"), closed)
	left := b.acquireAndClaim(t, scopeNamed(t, "left"), open)
	over := b.acquireAndClaim(t, scopeNamed(t, "over"), open)
	call := newEffect(left, effect.Unknown)
	require.NoError(t, b.Store.Report(t.Context(), "n1", []effect.Effect{call, newEffect(left, effect.Succeeded), newEffect(over, effect.Unknown)}))
	closed.End = lease.SessionClosed
	closed.EndedAt = b.Start.Now
	idle.End = lease.SessionClosed
	idle.EndedAt = b.Start.Now
	blocked := lease.Record{Scope: left.Scope, Epoch: left.Epoch, State: lease.Blocked, Reason: "expired"}
	b.writeChanges(t, store.Batch{Scopes: []scope.Scope{left.Scope, over.Scope}, Sessions: []string{closed.ID, idle.ID}}, store.Changes{
		Scopes:   []lease.Record{blocked},
		Leases:   []lease.Lease{b.asExpired(left, true), b.asExpired(over, false)},
		Sessions: []lease.Session{closed, idle},
	})
	for _, node := range []string{"n1", "n3"} {
		_, err := b.Store.SeeNode(t.Context(), store.Visit{Node: node, Tenants: []string{"acme"}})
		require.NoError(t, err)
	}

	v, err := b.Store.Survey(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, b.Start.Generation, v.Generation)
	require.False(t, v.Now.Before(b.Start.Now))
	require.Equal(t, []lease.Lease{held}, v.Leases)
	require.Equal(t, []lease.Lease{b.asExpired(left, true)}, v.Unsettled)
	require.Len(t, v.Calls, 1)
	require.Equal(t, call.ID, v.Calls[0].Effect.ID)
	require.Len(t, v.Nodes, 1)
	require.Equal(t, "n1", v.Nodes[0].Name)
	require.Len(t, v.Sessions, 2)
	require.Equal(t, []string{open.ID, closed.ID}, []string{v.Sessions[0].ID, v.Sessions[1].ID})
	require.Equal(t, []lease.Record{blocked, {Scope: held.Scope, Epoch: held.Epoch, State: lease.Open}}, v.Scopes)

	b.acquireAndClaim(t, scopeNamed(t, "one-more"), open)
	v, err = b.Store.Survey(t.Context(), 1)
	require.NoError(t, err)
	require.Len(t, v.Leases, 1)
}

func testEpochsArePaged(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	want := map[scope.Scope]store.Epochs{}
	for i := range 5 {
		l := b.acquireAndClaim(t, scopeNamed(t, fmt.Sprint("s", i)), s)
		fallen := l.Epoch - epoch.Epoch(i)
		b.writeChanges(t, store.Batch{Scopes: []scope.Scope{l.Scope}}, store.Changes{
			Scopes: []lease.Record{{Scope: l.Scope, Epoch: fallen, State: lease.Open}},
			Leases: []lease.Lease{b.asExpired(l, false)},
		})
		want[l.Scope] = store.Epochs{Scope: l.Scope, Stored: fallen, Issued: l.Epoch}
	}
	got := map[scope.Scope]store.Epochs{}
	var after scope.ID
	for _, size := range []int{2, 2, 1, 0} {
		page, err := b.Store.Epochs(t.Context(), after, 2)
		require.NoError(t, err)
		require.Len(t, page, size)
		for _, e := range page {
			id := e.Scope.ID()
			require.Positive(t, bytes.Compare(id[:], after[:]))
			got[e.Scope], after = e, id
		}
	}
	require.Equal(t, want, got)
}

func testReplicaListedWithLatestNote(t *testing.T, b *Bench) {
	live := func(within time.Duration) []store.Replica {
		all, err := b.Store.Replicas(t.Context(), within)
		require.NoError(t, err)
		require.Equal(t, all.KnownSchema, all.Schema)
		require.False(t, all.Now.Before(b.Start.Now))
		return all.Live
	}
	require.Empty(t, live(time.Hour)[0].Note)
	require.NoError(t, b.Store.PutNote(t.Context(), "I1", "first"))
	require.NoError(t, b.Store.PutNote(t.Context(), "I1", "second"))
	require.NoError(t, b.Store.PutNote(t.Context(), "never-enlisted", "third"))
	got := live(time.Hour)
	require.Len(t, got, 1)
	require.Equal(t, store.Replica{ID: "I1", RenewedAt: got[0].RenewedAt, Note: "second"}, got[0])
	require.WithinDuration(t, b.Start.Now, got[0].RenewedAt, time.Minute)
	pollUntil(t, "a replica that does not renew is left out", func() bool { return len(live(time.Millisecond)) == 0 })
}

func testDatabaseInfoAndKeyProbe(t *testing.T, b *Bench) {
	_, err := b.Store.Database(t.Context())
	require.NoError(t, err)
	require.NoError(t, b.Store.ProbeKeys(t.Context()))
	keys, err := b.Store.Keys(t.Context(), store.KeyFilter{})
	require.NoError(t, err)
	require.Empty(t, keys)
}
