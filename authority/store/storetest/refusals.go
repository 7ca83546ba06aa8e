package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
)

func refusalCases() []Case {
	return []Case{
		{"refusal/a record is stored and counted once", testRefusalIsCountedOnce},
		{"refusal/a node that polls replaces only its own records", testRefusalLimitIsPerNode},
		{"refusal/old and surplus records are pruned", testRefusalsArePruned},
		{"refusal/a lease is found by its id", testLeaseIsFoundByID},
	}
}

func (b *Bench) newRefusal(sc scope.Scope, node string, at time.Time, why lease.Reason) refusal.Record {
	job := refusal.Job{Request: b.nextID("W"), Holder: lease.Holder{Kind: lease.HolderRun, ID: "web-7"}, Node: node, Since: at}
	return refusal.Record{Job: job, Scopes: []scope.Scope{sc}, Scope: sc, At: at, Reason: why}
}

func (b *Bench) loadRefusal(t testing.TB, id string) *refusal.Record {
	t.Helper()
	r, err := b.Store.Refusal(t.Context(), id)
	require.NoError(t, err)
	return r
}

func (b *Bench) countTurnedAway(t testing.TB, since map[scope.Scope]time.Time) map[scope.Scope]int {
	t.Helper()
	counts, err := b.Store.CountTurnedAway(t.Context(), since)
	require.NoError(t, err)
	return counts
}

func testRefusalIsCountedOnce(t *testing.T, b *Bench) {
	one, two, calm := scopeNamed(t, "one"), scopeNamed(t, "two"), scopeNamed(t, "calm")
	closed := b.Start.Now.Truncate(time.Minute).Add(30 * time.Second)
	before, first := b.newRefusal(one, "n1", closed.Add(-time.Second), refusal.Busy), b.newRefusal(one, "n1", closed, lease.ScopeBlocked)
	second, cancelled := b.newRefusal(one, "n2", closed.Add(time.Minute), lease.ScopeBlocked), b.newRefusal(one, "n1", closed, lease.Cancelled)
	first.Picture = refusal.Picture{More: 2, Blockers: []refusal.Blocker{{Scope: one, Relation: refusal.Holds, Job: before.Job}}}
	require.NoError(t, b.Store.PutRefusals(t.Context(), []refusal.Record{before, first, first, cancelled}))
	require.NoError(t, b.Store.PutRefusals(t.Context(), []refusal.Record{first, second, b.newRefusal(two, "n1", closed, refusal.Busy)}))

	require.Equal(t, &first, b.loadRefusal(t, first.ID()))
	require.Equal(t, &cancelled, b.loadRefusal(t, cancelled.ID()))
	require.Nil(t, b.loadRefusal(t, "unknown"))
	require.Equal(t, map[scope.Scope]int{one: 2, two: 1}, b.countTurnedAway(t, map[scope.Scope]time.Time{one: closed, two: {}, calm: closed}))
	require.Empty(t, b.countTurnedAway(t, nil))
	latest, err := b.Store.TurnedAway(t.Context(), one, closed, 10)
	require.NoError(t, err)
	require.Equal(t, []refusal.Record{second, first}, latest)
}

func testRefusalLimitIsPerNode(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "busy")
	records := []refusal.Record{b.newRefusal(sc, "other", b.Start.Now, refusal.Busy)}
	for i := range store.RefusalsOfNode + 1 {
		records = append(records, b.newRefusal(sc, "polls", b.Start.Now.Add(time.Duration(i)*100*time.Millisecond), refusal.Busy))
	}
	require.NoError(t, b.Store.PutRefusals(t.Context(), records))
	require.NotNil(t, b.loadRefusal(t, records[0].ID()))
	require.Nil(t, b.loadRefusal(t, records[1].ID()))
	require.NotNil(t, b.loadRefusal(t, records[2].ID()))
	require.Equal(t, len(records), b.countTurnedAway(t, map[scope.Scope]time.Time{sc: b.Start.Now})[sc])
}

func testRefusalsArePruned(t *testing.T, b *Bench) {
	sc := scopeNamed(t, "busy")
	var records []refusal.Record
	for i := range 5 {
		records = append(records, b.newRefusal(sc, "n1", b.Start.Now.Add(time.Duration(i)*time.Hour), refusal.Busy))
	}
	require.NoError(t, b.Store.PutRefusals(t.Context(), records))
	for _, step := range []struct {
		keep, limit, left int
		more              bool
	}{{10, 10, 4, false}, {1, 2, 2, true}, {1, 2, 1, false}} {
		more, err := b.Store.PruneRefusals(t.Context(), records[1].At, step.keep, step.limit)
		require.NoError(t, err)
		require.Equal(t, step.more, more)
		left, err := b.Store.TurnedAway(t.Context(), sc, time.Time{}, 10)
		require.NoError(t, err)
		require.ElementsMatch(t, records[5-step.left:], left)
		require.Equal(t, step.left, b.countTurnedAway(t, map[scope.Scope]time.Time{sc: {}})[sc])
	}
}

func testLeaseIsFoundByID(t *testing.T, b *Bench) {
	held := b.acquireAndClaim(t, scopeNamed(t, "held"), b.openSession(t, "n1", MaxTTL))
	found, err := b.Store.Lease(t.Context(), held.ID)
	require.NoError(t, err)
	require.Equal(t, &held, found)
	found, err = b.Store.Lease(t.Context(), "unknown")
	require.NoError(t, err)
	require.Nil(t, found)
}
