package versions_test

import (
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	insertOrder = `INSERT INTO orders VALUES (1);`
	// payOnce adds the order 7 unless its snapshot has it.
	payOnce = `INSERT INTO orders SELECT 7 WHERE NOT EXISTS (SELECT FROM orders WHERE id = 7);`

	fenceAsStale  = `SELECT forgeyard.fence('acme/migration:orders', 5, 'Z');`
	fenceAsHolder = `SELECT forgeyard.fence('acme/migration:orders', 7, 'A');`
	fenceAsNext   = `SELECT forgeyard.fence('acme/migration:orders', 8, 'C');`
	fenceAsNewer  = `SELECT forgeyard.fence('acme/migration:orders', 9, 'B');`
	setHolder     = `SET LOCAL forgeyard.fence = 'acme/migration:orders,7,A';`
	setNewer      = `SET LOCAL forgeyard.fence = 'acme/migration:orders,9,B';`

	repeatableRead = `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ;`
	asGuardOwner   = `SET LOCAL ROLE guard_owner;`
	// neverWait makes a transaction fail if it has to wait for a lock.
	neverWait = `SET LOCAL lock_timeout = 1;`
	// waitInOneAttempt keeps the installation in the queue for its lock, also on a slow machine.
	waitInOneAttempt = `SET LOCAL lock_timeout = '10min';`
)

func TestSQLGuard_IsInstalledOverEachRelease(t *testing.T) {
	t.Parallel()
	forEachReleasedGuard(t, func(t *testing.T, oldScript string) {
		db := installOldGuard(t, oldScript)
		open := db.begin(fenceAsHolder)
		require.ErrorContains(t, db.run(neverWait+postgres.Script()), "lock timeout")
		installed := db.startWaiting(db.begin(), waitInOneAttempt+postgres.Script(), 1)
		require.NoError(t, execSQL(t, open, insertOrder), "an open transaction goes on")
		require.NoError(t, open.Commit())
		require.NoError(t, installed.commit(), "as a superuser")
		require.NoError(t, db.run(neverWait+asGuardOwner+postgres.Script()))

		require.ErrorIs(t, db.run(insertOrder), guard.ErrNoToken)
		require.ErrorIs(t, db.run(fenceAsStale), guard.ErrStale)
		require.NoError(t, db.run(fenceAsHolder+insertOrder))
		db.requireSafeHandover(db.begin(fenceAsHolder+payOnce), repeatableRead+fenceAsNewer)
	})
}

func TestSQLGuard_LetsARoleForBackupsReadWhatItAdds(t *testing.T) {
	t.Parallel()
	scripts := readReleasedGuards(t)
	db := installOldGuard(t, scripts[len(scripts)-1].script)
	require.NoError(t, db.run(`GRANT SELECT ON ALL TABLES IN SCHEMA forgeyard TO pg_monitor`))

	require.NoError(t, db.run(postgres.Script()))

	require.NoError(t, db.run(`SET LOCAL ROLE pg_monitor;
		SELECT FROM forgeyard.fence_writer, forgeyard.retired_0, forgeyard.retired_15, forgeyard.retired_position`))
}

func TestSQLGuard_LetsOtherScopesWriteWhileItsInstallationWaits(t *testing.T) {
	t.Parallel()
	scripts := readReleasedGuards(t)
	db := installOldGuard(t, scripts[len(scripts)-1].script)
	open := db.begin(fenceAsHolder)
	installed := db.startWaiting(db.begin(), postgres.Script(), 1)

	require.NoError(t, db.run(`SELECT forgeyard.fence('acme/migration:billing', 7, 'A')`))
	require.NoError(t, open.Commit())
	require.NoError(t, installed.commit())
}

// A call that waits for the installation goes on with the code of the older guard.
func TestSQLGuard_SeesTheCommitOfACallThatOutlastsTheInstallation(t *testing.T) {
	t.Parallel()
	forEachReleasedGuard(t, func(t *testing.T, oldScript string) {
		for name, older := range map[string]string{
			"fence":                  fenceAsHolder,
			"fence, repeatable read": repeatableRead + fenceAsHolder,
			"table":                  setHolder,
			"table, after a write":   setHolder + `SELECT pg_current_xact_id();`,
		} {
			for newerName, newer := range map[string]string{"fence": repeatableRead + fenceAsNewer, "table": setNewer} {
				t.Run(name+" before "+newerName, func(t *testing.T) {
					db := installOldGuard(t, oldScript)
					payer := db.begin() // on the connection that has run the older guard
					installation := db.begin(postgres.Script())
					paid := db.startWaiting(payer, older+payOnce, 1)
					require.NoError(t, installation.Commit())
					require.NoError(t, <-paid.result)

					db.requireSafeHandover(payer, newer)
				})
			}
		}
	})
}

func TestSQLGuard_PaysOnceInAHandoverThatWaitsForTheInstallation(t *testing.T) {
	t.Parallel()
	forEachReleasedGuard(t, func(t *testing.T, oldScript string) {
		for name, c := range map[string]struct {
			newer      string
			needsRetry bool
		}{
			"fence":                  {fenceAsNewer, false},
			"fence, repeatable read": {repeatableRead + fenceAsNewer, true},
			"table":                  {setNewer, true},
			"table, after a write":   {setNewer + `SELECT pg_current_xact_id();`, true},
		} {
			t.Run(name, func(t *testing.T) {
				db := installOldGuard(t, oldScript)
				older := db.begin(fenceAsHolder + payOnce)
				installed := db.startWaiting(db.begin(), waitInOneAttempt+postgres.Script(), 1)
				paid := db.startWaiting(db.begin(), c.newer+payOnce, 2)
				require.NoError(t, older.Commit())
				require.NoError(t, installed.commit())

				if c.needsRetry {
					db.requireRetry(paid, c.newer)
				} else {
					require.NoError(t, paid.commit())
				}
				db.requirePaidOnce()
			})
		}
	})
}

func TestSQLGuard_IsInstalledInTheTransactionOfAHandover(t *testing.T) {
	t.Parallel()
	forEachReleasedGuard(t, func(t *testing.T, oldScript string) {
		db := installOldGuard(t, oldScript)

		require.NoError(t, db.run(repeatableRead+postgres.Script()+setNewer+insertOrder))
	})
}

// A job with an older forgeyard can install its guard at each start.
func TestSQLGuard_KeepsItsOrderUnderAnOlderOneAndComesBack(t *testing.T) {
	t.Parallel()
	forEachReleasedGuard(t, func(t *testing.T, oldScript string) {
		db := installOldGuard(t, oldScript)
		require.NoError(t, db.run(postgres.Script()))
		open := db.begin(fenceAsHolder)
		require.NoError(t, db.run(neverWait+asGuardOwner+oldScript))
		require.ErrorContains(t, db.run(neverWait+fenceAsNewer), "lock timeout")
		require.NoError(t, open.Commit())
		require.ErrorIs(t, db.run(fenceAsStale), guard.ErrStale)
		require.NoError(t, db.run(fenceAsNext+insertOrder))

		require.NoError(t, db.run(asGuardOwner+postgres.Script()))
		db.requireSafeHandover(db.begin(fenceAsNext+payOnce), setNewer)
	})
}

type releasedGuard struct{ version, script string }

// readReleasedGuards leaves out a release whose guard is that of the release before.
func readReleasedGuards(t *testing.T) (guards []releasedGuard) {
	const root = "../../.."
	releases, err := released.List(root)
	require.NoError(t, err)
	for _, r := range releases {
		requireHistory(t, released.FindCommit(t.Context(), root, r.Commit))
		script, err := released.RunGit(t.Context(), root, "show", r.Commit+":shared/guard/postgres/install.sql")
		require.NoError(t, err)
		if len(guards) == 0 || guards[len(guards)-1].script != script {
			guards = append(guards, releasedGuard{r.Version, script})
		}
	}
	return guards
}

func forEachReleasedGuard(t *testing.T, test func(t *testing.T, oldScript string)) {
	for _, g := range readReleasedGuards(t) {
		t.Run(g.version, func(t *testing.T) { test(t, g.script) })
	}
}

// guardedDatabase has the fenced table orders, and a mark with the token 7.
type guardedDatabase struct {
	t    *testing.T
	pool *sql.DB
}

func installOldGuard(t *testing.T, script string) guardedDatabase {
	const createOwner = `DO $$ BEGIN
		BEGIN CREATE ROLE guard_owner; EXCEPTION WHEN duplicate_object OR unique_violation THEN END;
		EXECUTE format('GRANT CREATE ON DATABASE %I TO guard_owner', current_database());
	END $$`
	pool, err := sql.Open("pgx", pgtest.Database(t))
	require.NoError(t, err)
	t.Cleanup(func() { pool.Close() })
	db := guardedDatabase{t, pool}
	require.NoError(t, db.run(createOwner))
	require.NoError(t, db.run(asGuardOwner+script))
	require.NoError(t, db.run(`CREATE TABLE orders (id int); SELECT forgeyard.fence_table('orders', 'acme/migration:orders');`+fenceAsHolder))
	require.NoError(t, db.run(setHolder+insertOrder))
	return db
}

func execSQL(t *testing.T, on postgres.Execer, statements string) error {
	_, err := on.ExecContext(t.Context(), statements)
	return postgres.Refusal(err)
}

func (db guardedDatabase) run(statements string) error { return execSQL(db.t, db.pool, statements) }

// begin leaves its transaction open.
func (db guardedDatabase) begin(statements ...string) *sql.Tx {
	tx, err := db.pool.BeginTx(db.t.Context(), nil)
	require.NoError(db.t, err)
	for _, s := range statements {
		require.NoError(db.t, execSQL(db.t, tx, s))
	}
	return tx
}

func (db guardedDatabase) count(from string) (n int) {
	require.NoError(db.t, db.pool.QueryRow(`SELECT count(*) FROM `+from).Scan(&n))
	return n
}

// waitingTx is a transaction whose statements are still running.
type waitingTx struct {
	tx     *sql.Tx
	result chan error
}

// startWaiting runs statements that have to wait. It returns when so many connections wait for a lock.
func (db guardedDatabase) startWaiting(tx *sql.Tx, statements string, waiters int) waitingTx {
	w := waitingTx{tx, make(chan error, 1)}
	go func() { w.result <- execSQL(db.t, tx, statements) }()
	require.Eventually(db.t, func() bool {
		return db.count(`pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`) == waiters
	}, time.Minute, time.Millisecond)
	return w
}

func (w waitingTx) commit() error {
	if err := <-w.result; err != nil {
		return errors.Join(err, w.tx.Rollback())
	}
	return w.tx.Commit()
}

// requireSafeHandover lets a newer holder wait for the payment of older, and pay too.
func (db guardedDatabase) requireSafeHandover(older *sql.Tx, newer string) {
	paid := db.startWaiting(db.begin(), newer+payOnce, 1)
	require.NoError(db.t, older.Commit())
	db.requireRetry(paid, newer)
	db.requirePaidOnce()
	require.ErrorIs(db.t, db.run(fenceAsHolder), guard.ErrStale)
}

func (db guardedDatabase) requireRetry(first waitingTx, newer string) {
	var failure *pgconn.PgError
	require.ErrorAs(db.t, first.commit(), &failure)
	require.Equal(db.t, "40001", failure.Code, failure)
	require.NoError(db.t, db.run(newer+payOnce))
}

func (db guardedDatabase) requirePaidOnce() {
	require.Equal(db.t, 1, db.count(`orders WHERE id = 7`))
}
