package postgres_test

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func startServer(t *testing.T, opts pgtest.Options) *pgtest.Server {
	t.Helper()
	exectest.SkipIfShort(t)
	s, err := pgtest.New(t.Context(), opts)
	require.NoError(t, err)
	t.Cleanup(s.Stop)
	return s
}

// raiseEpoch gives scope the next epoch in one acknowledged transaction.
func raiseEpoch(ctx context.Context, s store.Store, sc scope.Scope) (epoch.Epoch, error) {
	var got epoch.Epoch
	err := s.Transact(ctx, store.Batch{Scopes: []scope.Scope{sc}}, func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[sc.ID()]
		next, err := epoch.Next(rec.Epoch, l.Generation)
		rec.Epoch, got = next, next
		return store.Changes{Scopes: []lease.Record{rec}}, err
	})
	return got, err
}

// TestFC50_NoEpochIsIssuedTwiceAcrossAKillOfPostgres kills the whole server
// right after acknowledged grants: a sequence may hand out again what it had
// handed out; a column may not.
//
// Field case FC-50: A sequence handed out a value, lost it in a crash, and handed it out again
// (https://www.postgresql.org/docs/current/functions-sequence.html).
// Here: No epoch comes from a sequence.
func TestFC50_NoEpochIsIssuedTwiceAcrossAKillOfPostgres(t *testing.T) {
	t.Parallel()
	pg := startServer(t, pgtest.Options{})
	url := pg.Database(t)
	require.NoError(t, postgres.Migrate(t.Context(), url))
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	seen := map[epoch.Epoch]bool{}
	var last epoch.Epoch
	for round := range 3 {
		s := open(t, url)
		for range 20 {
			e, err := raiseEpoch(t.Context(), s, sc)
			require.NoError(t, err)
			require.False(t, seen[e], "round %d: epoch %d twice", round, e)
			require.Greater(t, e, last)
			seen[e], last = true, e
		}
		pg.Kill()
		_, err := raiseEpoch(t.Context(), s, sc)
		require.Error(t, err)
		require.True(t, errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrOutcomeUnknown), "%v", err)
		require.NoError(t, pg.Start(t.Context()))
	}
	v, err := open(t, url).Scope(t.Context(), sc)
	require.NoError(t, err)
	require.Equal(t, last, v.Record.Epoch, "an acknowledged epoch was lost")
}

// TestFC98_APromotionIsSeenByTheNextTransaction promotes a real standby. What
// pg_control_checkpoint says at that moment is still the old timeline.
//
// Field case FC-98: pg_control_checkpoint() showed the old timeline after a promotion.
// Here: The timeline is read from the name of the WAL file.
func TestFC98_APromotionIsSeenByTheNextTransaction(t *testing.T) {
	t.Parallel()
	primary := startServer(t, pgtest.Options{})
	db := primary.Database(t)
	require.NoError(t, postgres.Migrate(t.Context(), db))
	before, err := open(t, db).RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
	require.NoError(t, err)

	standby := startServer(t, pgtest.Options{Basebackup: primary})
	followed := standby.URL(databaseName(t, db))
	s, err := postgres.Open(t.Context(), postgres.Config{URL: followed, MaxTTL: time.Minute})
	require.NoError(t, err)
	defer s.Close()
	err = s.Transact(t.Context(), store.Batch{}, func(store.Loaded) (store.Changes, error) { return store.Changes{}, nil })
	require.ErrorIs(t, err, store.ErrUnavailable, "a standby grants nothing")

	primary.Kill()
	require.NoError(t, standby.Promote(t.Context()))
	var seen store.Identity
	require.NoError(t, s.Transact(t.Context(), store.Batch{}, func(l store.Loaded) (store.Changes, error) {
		seen = l.Identity
		return store.Changes{}, nil
	}))
	require.Equal(t, before.Identity.System, seen.System)
	require.NotEqual(t, before.Identity.Timeline, seen.Timeline, "the new timeline at once, before any checkpoint")

	after, err := s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
	require.NoError(t, err)
	require.True(t, after.Raised)
	require.Greater(t, after.Generation, before.Generation)
}

// databaseName is the name of the database in one of pgtest's URLs.
func databaseName(t *testing.T, text string) string {
	t.Helper()
	u, err := url.Parse(text)
	require.NoError(t, err)
	return strings.TrimPrefix(u.Path, "/")
}

// TestSchemaOlderThanTheProgramIsRefusedByName is what an operator sees who
// forgot to migrate.
func TestSchemaOlderThanTheProgramIsRefusedByName(t *testing.T) {
	t.Parallel()
	_, err := postgres.Open(t.Context(), postgres.Config{URL: pgtest.Database(t), MaxTTL: time.Minute})
	require.ErrorIs(t, err, store.ErrSchema)
	require.ErrorContains(t, err, "forgeyard-authority migrate")
}

// TestSchemaWithoutTheNewestMigrationIsRefused also where numbers were left out
// before that one.
func TestSchemaWithoutTheNewestMigrationIsRefused(t *testing.T) {
	t.Parallel()
	db := recordsOf(t, newMigratedDatabase(t))
	_, err := db.watch.Exec(t.Context(), `DELETE FROM goose_db_version WHERE version_id = (SELECT max(version_id) FROM goose_db_version)`)
	require.NoError(t, err)
	_, err = postgres.Open(t.Context(), postgres.Config{URL: db.url, MaxTTL: time.Minute})
	require.ErrorIs(t, err, store.ErrSchema)
}
