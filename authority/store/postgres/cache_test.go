package postgres_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// cacheFixture is a replica that has committed a scope with a lease and a waiter.
type cacheFixture struct {
	t        *testing.T
	s, other *postgres.Store
	sql      *pgx.Conn
	scope    scope.Scope
	now      time.Time // that the database has reached
	ids      int
}

func newCacheFixture(t *testing.T) *cacheFixture {
	t.Helper()
	return newCacheFixtureAt(t, newMigratedDatabase(t))
}

func newCacheFixtureAt(t *testing.T, url string) *cacheFixture {
	t.Helper()
	r := &cacheFixture{t: t, s: open(t, url), other: open(t, url)}
	var err error
	r.sql, err = pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { r.sql.Close(t.Context()) })
	r.scope, err = scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	st, err := r.s.RegisterReplica(t.Context(), store.Incarnation{ID: "replica", Live: time.Minute, MaxTTL: time.Minute, LockDelay: time.Second})
	require.NoError(t, err)
	r.now = st.Now
	r.run(r.s, store.Batch{}, func(l store.Loaded) store.Changes {
		c := r.grant(l)
		c.Sessions = []lease.Session{{ID: "S", Node: "node", Tenants: []string{"acme"}, Nonce: "nonce", TTL: time.Minute, Registered: l.Now, ExpiresAt: l.Now}}
		c.Waiters, c.Scopes[0].Queued = []waitqueue.Waiter{r.waiter(l.Now)}, 1
		return c
	})
	return r
}

func (r *cacheFixture) id() string { r.ids++; return fmt.Sprintf("ID%06d", r.ids) }

// grant ends the leases of the scope, and makes a new one.
func (r *cacheFixture) grant(l store.Loaded) (c store.Changes) {
	rec := l.Scopes[r.scope.ID()]
	rec.Epoch++
	for _, held := range l.Leases[r.scope.ID()] {
		held.State, held.EndedAt = lease.Ended, l.Now
		c.Leases = append(c.Leases, held)
	}
	c.Scopes, c.Leases = []lease.Record{rec}, append(c.Leases, lease.Lease{
		ID:         r.id(),
		Scope:      r.scope,
		Slots:      []int{0},
		Exclusive:  true,
		Session:    "S",
		Epoch:      rec.Epoch,
		State:      lease.Live,
		AcquiredAt: l.Now,
		ClaimBy:    l.Now,
	})
	return c
}

func (r *cacheFixture) waiter(at time.Time) waitqueue.Waiter {
	return waitqueue.Waiter{ID: r.id(), Session: "S", ScopeRequests: []waitqueue.ScopeRequest{{Scope: r.scope, Units: 1}}, State: waitqueue.Waiting, OrderAt: at, WaitUntil: at}
}

// run returns what the decision that was committed has seen.
func (r *cacheFixture) run(s *postgres.Store, b store.Batch, decide func(store.Loaded) store.Changes) store.Loaded {
	r.t.Helper()
	l, err := r.try(s, b, decide)
	require.NoError(r.t, err)
	return l
}

func (r *cacheFixture) try(s *postgres.Store, b store.Batch, decide func(store.Loaded) store.Changes) (last store.Loaded, err error) {
	b.Scopes = []scope.Scope{r.scope}
	if b.Earliest.IsZero() {
		b.Earliest, b.Slack = r.now, time.Hour
	}
	err = s.Transact(r.t.Context(), b, func(l store.Loaded) (store.Changes, error) {
		last = l
		c := decide(l)
		for i := range b.Commands {
			if _, replayed := l.Replayed[i]; !replayed {
				c.Results = map[int][]byte{i: []byte("{}")}
			}
		}
		return c, nil
	})
	return last, err
}

func noChanges(store.Loaded) store.Changes { return store.Changes{} }

const (
	insertReservation = `INSERT INTO reservation (id, kind, tenant, scope_id, covers, owner, why, cause, units, hard, starts_at, state, lease, ended_by, end_detail) `
	insertFreeze      = insertReservation + `VALUES ('F', 'freeze', 'acme', NULL, 'acme/*', '', '', '', 0, false, now(), 'active', '', '', '')`
	insertUnits       = insertReservation + `SELECT 'R', 'units', 'acme', id, name, '', '', '', 1, true, now() + '30 days', 'pending', '', '', '' FROM scope`
)

// The statements stand for a replica of the version before, which knows no revision.
func TestI1_ADecisionOnMemoryIsNotCommittedAfterAnyChange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		known, sql string
		batch      store.Batch
	}{
		"scope":            {sql: `UPDATE scope SET ordinal = 7`},
		"lower revision":   {sql: `UPDATE scope SET ordinal = 7, revision = revision - 1`},
		"lease":            {sql: `UPDATE lease SET state = 'draining'`},
		"deleted lease":    {sql: `DELETE FROM lease`},
		"new lease":        {sql: `CREATE TEMP TABLE l AS SELECT * FROM lease; UPDATE l SET id = 'new', epoch = 9, exclusive = false; INSERT INTO lease SELECT * FROM l`},
		"request":          {sql: `UPDATE waiter SET body = body || ' '`},
		"place":            {sql: `UPDATE place SET standing = 'past'`},
		"deleted request":  {sql: `DELETE FROM waiter`},
		"heartbeat":        {sql: `UPDATE session SET expires_at = expires_at + interval '1 microsecond'`},
		"applied":          {sql: `UPDATE session SET applied_version = 1`},
		"generation known": {sql: `UPDATE session SET applied_generation = 1`},
		"set version":      {sql: `UPDATE session SET set_version = 1`},
		"resumed":          {sql: `UPDATE session SET nonce = 'other'`},
		"lock delay":       {sql: `UPDATE session SET lock_delay = '9s'`},
		"ended session":    {sql: `UPDATE session SET ended = 'revoked'`},
		"reservation":      {sql: insertUnits},
		"new freeze":       {sql: insertFreeze},
		"longer freeze":    {known: insertFreeze, sql: `UPDATE reservation SET expires_at = now()`},
		"lifted freeze":    {known: insertFreeze, sql: `UPDATE reservation SET state = 'released'`},
		"generation":       {sql: `UPDATE authority SET generation = generation + 1`},
		"domains":          {sql: `UPDATE authority SET domains = 'other'`},
		"switchover":       {sql: `UPDATE authority SET switchover = 'nonce', switchover_at = now()`},
		"command":          {sql: `INSERT INTO command VALUES ('p', 'C', '', '{}', now())`, batch: store.Batch{Commands: []store.Command{{Principal: "p", ID: "C"}}}},
		"named request":    {sql: `INSERT INTO waiter VALUES ('W', 'S', '', '', '', false, now(), 'left', now(), '{}')`, batch: store.Batch{Waiters: []string{"W"}}},
		"clock set back":   {batch: store.Batch{Earliest: time.Now().Add(time.Hour), Slack: time.Hour}},
		"clock set ahead":  {batch: store.Batch{Earliest: time.Unix(1, 0)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newCacheFixture(t)
			_, err := r.sql.Exec(t.Context(), c.known)
			require.NoError(t, err)
			r.run(r.s, store.Batch{}, noChanges)
			require.True(t, r.run(r.s, store.Batch{Commands: []store.Command{{Principal: "p", ID: "B"}}, Waiters: []string{"V"}}, noChanges).IsFromCache)
			_, err = r.sql.Exec(t.Context(), c.sql)
			require.NoError(t, err)
			require.False(t, r.run(r.s, c.batch, noChanges).IsFromCache)
		})
	}
}

// After a restore, another replica brings the scope to the revision that this one has cached.
func TestFC97_ARevisionThatRepeatsAfterARestoreProvesNothing(t *testing.T) {
	t.Parallel()
	r := newCacheFixture(t)
	require.True(t, r.run(r.s, store.Batch{}, r.grant).IsFromCache)
	_, err := r.sql.Exec(t.Context(), `UPDATE incarnation SET commits = commits - 1`)
	require.NoError(t, err)
	_, err = r.try(r.s, store.Batch{}, r.grant)
	require.ErrorIs(t, err, store.ErrBehind)
	require.EqualValues(t, 2, r.run(r.other, store.Batch{}, noChanges).Scopes[r.scope.ID()].Epoch, "nothing was written")
}

// randomChange is a random step of a queue that grows in the first half of a run, and shrinks in the second.
func (r *cacheFixture) randomChange(random *rand.Rand, grows bool) func(store.Loaded) store.Changes {
	kind := random.IntN(10)
	pick := random.IntN(store.Heads)
	early := time.Duration(random.IntN(50)) * time.Millisecond
	return func(l store.Loaded) store.Changes {
		rec, q := l.Scopes[r.scope.ID()], l.Queues[r.scope.ID()]
		heads := slices.Concat(q.Parked, q.Next)
		if len(heads) == 0 || kind < 6 && grows || kind < 1 {
			rec.Queued++
			return store.Changes{Scopes: []lease.Record{rec}, Waiters: []waitqueue.Waiter{r.waiter(l.Now.Add(-early))}}
		}
		w := l.Waiters[heads[pick%len(heads)]]
		switch {
		case len(q.Parked) > 0:
			w = l.Waiters[q.Parked[0]].Park(scope.Scope{}, "")
		case kind == 9 && pick == 0:
			w = w.Park(r.scope, "closed")
		case kind == 9:
			w.OrderAt = w.OrderAt.Add(25*time.Millisecond - early)
		default:
			c := r.grant(l)
			c.Scopes[0].Queued, c.Waiters = rec.Queued-1, []waitqueue.Waiter{w.Serve(l.Now)}
			return c
		}
		return store.Changes{Waiters: []waitqueue.Waiter{w}}
	}
}

func TestWhatIsRememberedIsWhatALoadFinds(t *testing.T) {
	t.Parallel()
	const steps = 400
	r := newCacheFixture(t)
	random := rand.New(rand.NewPCG(1, 2))
	cacheHits := 0
	for step := range steps {
		if random.IntN(40) == 0 {
			r.run(r.other, store.Batch{}, r.randomChange(random, true))
		}
		want := r.run(r.other, store.Batch{}, noChanges) // it has not registered, so it reads
		got := r.run(r.s, store.Batch{}, r.randomChange(random, step < steps/2))
		if !got.IsFromCache {
			continue
		}
		cacheHits++
		require.Equal(t, want.Scopes, got.Scopes, step)
		require.Equal(t, want.Leases, got.Leases, step)
		require.Equal(t, want.Queues, got.Queues, step)
		require.Equal(t, want.Waiters, got.Waiters, step)
		require.Equal(t, want.Sessions, got.Sessions, step)
	}
	require.Greater(t, cacheHits, steps*3/4)
}
