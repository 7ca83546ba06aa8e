package postgres_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// onScope returns the fixture for another scope of its tenant.
func (r *cacheFixture) onScope(name string) *cacheFixture {
	other := *r
	var err error
	other.scope, err = scope.Parse("acme/environment:" + name)
	require.NoError(r.t, err)
	r.ids += 1000
	return &other
}

// registerOther makes the second replica use its cache too.
func (r *cacheFixture) registerOther() {
	_, err := r.other.RegisterReplica(r.t.Context(), store.Incarnation{ID: "other", Live: time.Minute, MaxTTL: time.Minute, LockDelay: time.Second})
	require.NoError(r.t, err)
	r.run(r.other, store.Batch{}, noChanges)
	r.run(r.s, store.Batch{}, noChanges)
}

func (r *cacheFixture) grantTo(lineage string) func(store.Loaded) store.Changes {
	return func(l store.Loaded) store.Changes {
		c := r.grant(l)
		c.Leases[len(c.Leases)-1].Lineage = lineage
		return c
	}
}

// countDecisions returns how often a transaction without changes is decided: twice after a failed proof.
func (r *cacheFixture) countDecisions(b store.Batch) (n int) {
	r.run(r.s, b, func(store.Loaded) store.Changes { n++; return store.Changes{} })
	return n
}

func TestANewScopeAndANewLineageAreDecidedAsALoadFindsThem(t *testing.T) {
	t.Parallel()
	r := newCacheFixture(t).onScope("new")
	job := store.Batch{Lineages: []string{"job"}, Sessions: []string{"S"}}
	got := r.run(r.s, job, noChanges)
	require.True(t, got.IsFromCache)
	want := r.run(r.other, job, noChanges)
	require.False(t, want.IsFromCache)
	require.Equal(t, want.Scopes, got.Scopes)
	require.Equal(t, want.Leases, got.Leases)
	require.ElementsMatch(t, want.LineageLeases, got.LineageLeases)

	r = r.onScope("granted")
	require.True(t, r.run(r.s, job, r.grantTo("job")).IsFromCache)
	require.True(t, r.run(r.s, store.Batch{}, r.grant).IsFromCache, "the cache has the revision of the new row")
	require.True(t, r.run(r.s, job, noChanges).IsFromCache, "the lease of the lineage has ended")
}

func TestI1_AScopeThatAnotherReplicaHasCreatedIsNotNew(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(*cacheFixture){
		"granted": func(r *cacheFixture) { r.run(r.other, store.Batch{}, r.grant) },
		"from before revisions": func(r *cacheFixture) {
			id := r.scope.ID()
			_, err := r.sql.Exec(r.t.Context(), `INSERT INTO scope (id, name, epoch, state, reason) VALUES ($1, $2, 1, 'open', '')`, id[:], r.scope.String())
			require.NoError(r.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newCacheFixture(t).onScope("new")
			create(r)
			l := r.run(r.s, store.Batch{Commands: []store.Command{{Principal: "p", ID: "C"}}}, noChanges)
			require.False(t, l.IsFromCache)
			require.EqualValues(t, 1, l.Scopes[r.scope.ID()].Epoch)
			require.Empty(t, l.Replayed, "the failed proof has stored no result")
		})
	}
}

func TestFC107_ALeaseOfTheLineageFailsTheProof(t *testing.T) {
	t.Parallel()
	r := newCacheFixture(t)
	held := r.onScope("held")
	held.run(r.other, store.Batch{}, held.grantTo("job"))
	job := store.Batch{Lineages: []string{"job"}, Commands: []store.Command{{Principal: "p", ID: "C"}}}
	l := r.run(r.s, job, noChanges)
	require.False(t, l.IsFromCache)
	require.Len(t, l.LineageLeases, 1)
	require.Empty(t, l.Replayed, "the failed proof has stored no result")
	require.Equal(t, 1, r.countDecisions(store.Batch{Lineages: job.Lineages}), "the cache knows that the lineage holds a lease")
}

func TestI1_ANewScopeNeedsTheRestOfTheProof(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"session":    `UPDATE session SET ended = 'revoked'`,
		"generation": `UPDATE authority SET generation = generation + 1`,
		"domains":    `UPDATE authority SET domains = 'other'`,
		"freeze":     insertFreeze,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newCacheFixture(t).onScope("new")
			_, err := r.sql.Exec(t.Context(), sql)
			require.NoError(t, err)
			l := r.run(r.s, store.Batch{Sessions: []string{"S"}, Commands: []store.Command{{Principal: "p", ID: "C"}}}, r.grant)
			require.False(t, l.IsFromCache)
			require.Empty(t, l.Replayed, "the failed proof has stored no result")
			require.Empty(t, l.Leases)
		})
	}
}

func TestFC95_ARetriedRequestForANewScopeGetsItsFirstResult(t *testing.T) {
	t.Parallel()
	r := newCacheFixture(t)
	command := store.Batch{Commands: []store.Command{{Principal: "p", ID: "C"}}}
	r.run(r.other, command, noChanges)
	require.Len(t, r.onScope("new").run(r.s, command, noChanges).Replayed, 1)
}

func TestAScopeThatMustBeReadIsNotTakenForNew(t *testing.T) {
	t.Parallel()
	r := newCacheFixture(t)
	_, err := r.sql.Exec(t.Context(), insertUnits)
	require.NoError(t, err)
	require.Equal(t, 2, r.countDecisions(store.Batch{}))
	require.Equal(t, 1, r.countDecisions(store.Batch{}))
}

// A replica that has just started knows none of the scopes that have rows.
func TestWrongAssumptionsBecomeRareAndSpareKnownScopes(t *testing.T) {
	t.Parallel()
	const scopes = 40
	r, failed := newCacheFixture(t), 0
	for i := range scopes {
		old := r.onScope(strconv.Itoa(i))
		old.run(r.other, store.Batch{}, noChanges)
		failed += old.countDecisions(store.Batch{}) - 1
		require.True(t, r.run(r.s, store.Batch{}, noChanges).IsFromCache)
	}
	require.Less(t, failed, scopes/3)
}

// Both replicas decide on their caches that the same scopes are new, and commit at the same time.
func TestI1_OnlyOneOfTwoReplicasCreatesAScope(t *testing.T) {
	t.Parallel()
	for round := range 3 {
		r := newCacheFixture(t)
		r.registerOther()
		var scopes []scope.Scope
		for i := range 50 {
			scopes = append(scopes, r.onScope(fmt.Sprint(round, "-", i)).scope)
		}
		var decided, done sync.WaitGroup
		var errs [2]error
		var last [2]store.Loaded
		decided.Add(2)
		for i, s := range []*postgres.Store{r.s, r.other} {
			b := store.Batch{Earliest: r.now, Slack: time.Hour}
			for _, at := range rand.Perm(len(scopes)) {
				b.Scopes = append(b.Scopes, scopes[at])
			}
			meet := sync.OnceFunc(func() { decided.Done(); decided.Wait() })
			done.Go(func() {
				errs[i] = s.Transact(t.Context(), b, func(l store.Loaded) (store.Changes, error) {
					last[i] = l
					meet()
					return raiseEpochs(l), nil
				})
			})
		}
		done.Wait()
		require.Equal(t, [2]error{}, errs)
		require.False(t, last[0].IsFromCache && last[1].IsFromCache)
		var raisedTwice int
		require.NoError(t, r.sql.QueryRow(t.Context(), `SELECT count(*) FROM scope WHERE epoch = 2`).Scan(&raisedTwice))
		require.Len(t, scopes, raisedTwice)
	}
}

func raiseEpochs(l store.Loaded) store.Changes {
	var records []lease.Record
	for _, rec := range l.Scopes {
		rec.Epoch++
		records = append(records, rec)
	}
	return store.Changes{Scopes: records}
}
