package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// newSerializableDatabase makes a database whose default isolation level is SERIALIZABLE, and whose
// tables reject a write at any level but READ COMMITTED.
func newSerializableDatabase(t testing.TB) string {
	t.Helper()
	url := newMigratedDatabase(t)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), `
		CREATE FUNCTION check_isolation() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			ASSERT current_setting('transaction_isolation') = 'read committed', 'a write at another isolation level';
			RETURN NULL;
		END $$;
		DO $$ DECLARE name text; BEGIN
			FOR name IN SELECT tablename FROM pg_tables WHERE schemaname = 'public' LOOP
				EXECUTE format('CREATE TRIGGER check_isolation BEFORE INSERT OR UPDATE OR DELETE ON %I EXECUTE FUNCTION check_isolation()', name);
			END LOOP;
			EXECUTE format('ALTER DATABASE %I SET default_transaction_isolation = serializable', current_database());
		END $$`)
	require.NoError(t, err)
	return url
}

// The conformance suite runs on such a database too, and covers the other statements.
func TestACommitInOneRoundTripIsReadCommitted(t *testing.T) {
	t.Parallel()
	url := newSerializableDatabase(t)
	cfg, err := pgx.ParseConfig(url)
	require.NoError(t, err)
	pooler := strings.Replace(url, fmt.Sprintf(":%d/", cfg.Port), fmt.Sprintf(":%d/", pgtest.Bouncer(t, cfg.Port)), 1)
	for _, url := range []string{pooler, newSerializableDatabase(t)} {
		r := newCacheFixtureAt(t, url)
		r.run(r.s, store.Batch{}, r.grant) // fills the cache
		require.True(t, r.run(r.s, store.Batch{}, r.grant).IsFromCache)
	}
}
