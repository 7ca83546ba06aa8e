package versions_test

import (
	"database/sql"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func TestSQLGuard_IsInstalledOverEachReleaseUnderAnOpenTransaction(t *testing.T) {
	t.Parallel()
	const root = "../../.."
	releases, err := released.List(root)
	require.NoError(t, err)
	for _, r := range releases {
		t.Run(r.Version, func(t *testing.T) {
			requireHistory(t, released.FindCommit(t.Context(), root, r.Commit))
			script, err := released.RunGit(t.Context(), root, "show", r.Commit+":shared/guard/postgres/install.sql")
			require.NoError(t, err)
			installGuardOver(t, script)
		})
	}
}

func installGuardOver(t *testing.T, oldScript string) {
	const (
		insert   = `INSERT INTO orders VALUES (1);`
		asStale  = `SELECT forgeyard.fence('acme/migration:orders', 5, 'Z');`
		asHolder = `SELECT forgeyard.fence('acme/migration:orders', 7, 'A');`
		asNewer  = `SELECT forgeyard.fence('acme/migration:orders', 9, 'B');`
		// neverWait makes a transaction fail if it has to wait for a lock.
		neverWait = `SET LOCAL lock_timeout = 1;`
		asOwner   = `SET LOCAL ROLE guard_owner;`

		createOwner = `DO $$ BEGIN
			IF to_regrole('guard_owner') IS NULL THEN CREATE ROLE guard_owner; END IF;
			EXECUTE format('GRANT CREATE ON DATABASE %I TO guard_owner', current_database());
		END $$`
	)
	db, err := sql.Open("pgx", pgtest.Database(t))
	require.NoError(t, err)
	defer db.Close()
	run := func(on postgres.Execer, statements string) error {
		_, err := on.ExecContext(t.Context(), statements)
		return postgres.Refusal(err)
	}
	require.NoError(t, run(db, createOwner))
	require.NoError(t, run(db, asOwner+oldScript))
	require.NoError(t, run(db, `CREATE TABLE orders (id int); SELECT forgeyard.fence_table('orders', 'acme/migration:orders');`+asHolder))
	open, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	require.NoError(t, run(open, asHolder))

	require.NoError(t, run(db, neverWait+postgres.Script()), "as a superuser")
	require.NoError(t, run(db, neverWait+asOwner+postgres.Script()))

	require.ErrorIs(t, run(db, insert), guard.ErrNoToken)
	require.ErrorIs(t, run(db, neverWait+asStale), guard.ErrStale)
	require.ErrorContains(t, run(db, neverWait+asNewer), "lock timeout")
	require.NoError(t, run(open, insert), "its token still counts")
	require.NoError(t, open.Commit())
	require.NoError(t, run(db, asHolder+insert))
	require.NoError(t, run(db, asNewer+insert))
	require.ErrorIs(t, run(db, asHolder+insert), guard.ErrStale)
}
